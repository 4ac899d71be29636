{{- define "quorate.config" -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "quorate.name" . }}
  labels: {{- include "quorate.labels" . | nindent 4 }}
  annotations:
    {{- /* quorate.checkKept compares these annotations. */}}
    quorate/env: "{{ range $k, $v := .Values.env }}{{ if include "quorate.text" $v }} {{ $k }}={{ end }}{{ end }}"
    quorate/restrictions: {{ include "quorate.clusterRestrictions" . | quote }}
    quorate/store: {{ include "quorate.store" .Values.env | quote }}
data:
  activemq.xml: |
    <broker xmlns="http://activemq.apache.org/schema/core" brokerName="{{ .Values.brokerName | default .Release.Name | html }}" dataDirectory="/data">
      {{- if include "quorate.users" . }}
      <plugins>
        <jaasAuthenticationPlugin configuration="activemq"/>
      </plugins>
      {{- end }}
      {{- with .Values.broker }}
      {{- . | trim | nindent 6 }}
      {{- end }}
      <persistenceAdapter>
        {{- if gt (int .Values.replicas) 1 }}
        <replicatedLevelDB replicas="{{ .Values.replicas }}" bind="tcp://0.0.0.0:61619"
          peers="{{ include "quorate.peers" . }}"/>
        {{- else }}
        <levelDB/>
        {{- end }}
      </persistenceAdapter>
      <transportConnectors>
        <transportConnector name="openwire" uri="tcp://0.0.0.0:61616"/>
        <transportConnector name="stomp" uri="stomp://0.0.0.0:61613"/>
        <transportConnector name="amqp" uri="amqp://0.0.0.0:5672"/>
        <transportConnector name="mqtt" uri="mqtt://0.0.0.0:1883"/>
      </transportConnectors>
    </broker>
  login.config: |
    activemq {
      org.apache.activemq.jaas.PropertiesLoginModule required
        org.apache.activemq.jaas.properties.user="users.properties"
        org.apache.activemq.jaas.properties.group="groups.properties";
    };
{{ end }}
{{- include "quorate.each" (list . "quorate.config") -}}
