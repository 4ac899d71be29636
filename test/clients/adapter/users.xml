<plugins>
  <simpleAuthenticationPlugin>
    <users>
      <authenticationUser username="admin" password="pw" groups="admins,guests"/>
      <authenticationUser username="guest" password="pw" groups="guests"/>
    </users>
  </simpleAuthenticationPlugin>
  <authorizationPlugin>
    <map>
      <authorizationMap>
        <authorizationEntries>
          <authorizationEntry queue=">" read="admins" write="admins" admin="admins"/>
          <authorizationEntry queue="public.>" read="guests" write="guests" admin="guests"/>
          <authorizationEntry topic=">" read="guests" write="guests" admin="guests"/>
        </authorizationEntries>
      </authorizationMap>
    </map>
  </authorizationPlugin>
</plugins>
