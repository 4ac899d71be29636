<broker xmlns="http://activemq.apache.org/schema/core">
  <destinationInterceptors>
    <virtualDestinationInterceptor>
      <virtualDestinations>
        <compositeTopic name="in">
          <forwardTo>
            <filteredDestination queue="a" selector="colour = 'red'"/>
            <filteredDestination queue="b" selector="colour = "/>
          </forwardTo>
        </compositeTopic>
      </virtualDestinations>
    </virtualDestinationInterceptor>
  </destinationInterceptors>
</broker>
