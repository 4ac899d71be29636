<beans>
  <bean id="securityLoginService" class="org.eclipse.jetty.security.HashLoginService">
    <property name="config" value="$dir/realm.properties"/>
  </bean>
</beans>
