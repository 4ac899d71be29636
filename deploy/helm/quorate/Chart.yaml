apiVersion: v2
name: quorate
description: A highly available message broker that works with unchanged Apache ActiveMQ Classic clients
type: application
version: 0.1.0
appVersion: "dev"
kubeVersion: ">=1.25.0-0"
keywords: [message-broker, activemq, jms, stomp, amqp, mqtt]
