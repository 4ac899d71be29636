# Number of nodes: 1, 3 or 5. All nodes start at the same time.
replicas: 3

# Several independent clusters in one release. See docs/kubernetes.md. If the list is empty, the release has one cluster.
# The other values apply to each cluster. An entry can override replicas, clients, image, brokerName, securityToken, broker, env,
# persistence, resources, service, nodeSelector, tolerations and podAnnotations. An entry's broker replaces the whole text, so it
# must repeat access restrictions such as <authorizationPlugin>.
clusters: []
#  - name: orders
#    preferredPod: 0 # ordinal of the preferred master, 0 by default; -1 for none
#  - name: billing
#    persistence: {size: 100Gi}

image:
  repository: quorate # build it with the Containerfile, and push it to your registry
  tag: "" # defaults to the appVersion of the chart
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Nodes that accept clients. master: the Service selects the master by a label that a sidecar container sets.
# all: every node accepts clients, the Service selects all ready pods, and there is no sidecar. See docs/installation.md.
clients: master

# Name of the broker, as clients and monitors see it. Defaults to the name of the release.
brokerName: ""

# Shared secret that authenticates the nodes to each other. If empty, the first installation generates one and upgrades keep it.
# With Argo CD you must set it here.
securityToken: ""

# Whether the chart generates the users app, admin and monitor, whose passwords are in the Secret NAME-logins. Upgrades keep them.
# auto: a new release without users gets them, and an existing release stays as it is. With false and no other users, every
# client that can reach a port has full access. usersSecret, or logins in broker or env, replace the generated users.
generateUsers: auto

# Users and groups, as in ActiveMQ's property files. A user replaces a generated user of the same name.
# `quorate password hash` prints a hash that you can use instead of a password.
# As in those files, double each backslash, and put a backslash before a space, : or = in a name.
users: {} # ann: "$2a$10$…"
groups: {} # admins: [ann]    operators and monitors are also console roles
# Alternatively, the name of an existing Secret that contains users.properties and groups.properties. It replaces both values.
usersSecret: ""

# Additional XML for the <broker> element of activemq.xml, such as <destinationPolicy>. See docs/reference/configuration.md.
broker: ""

# Additional environment variables, such as QUORATE_LOG_FORMAT: json
env: {}

# User and group id of the pods and their volumes. auto leaves them to the platform, as OpenShift requires.
uid: 65532

persistence:
  size: 20Gi # to grow the volumes later, see docs/kubernetes.md
  storageClass: "" # defaults to the cluster's default storage class

resources:
  requests:
    cpu: 500m
    memory: 1Gi
  limits:
    memory: 1Gi # a node sizes itself to this limit; below 1Gi, it accepts only smaller messages (see docs/production.md)

service:
  type: ClusterIP # type of the Service that clients connect to
  annotations: {}

# Time allowed for a node to transfer leadership, move its clients and stop.
terminationGracePeriodSeconds: 60

# helm upgrade refuses to restart a second pod while one is down. Admission policies hold back other rolling updates too. They need
# Kubernetes 1.30, and the right to create a ValidatingAdmissionPolicy, which has no namespace. See docs/reference/containers.md.
admissionPolicy: false

# required: no two nodes share a machine. preferred: nodes share a machine only if there are too few machines.
antiAffinity: required

# ServiceMonitor for the Prometheus Operator. The user needs the role monitor.
serviceMonitor:
  enabled: false
  interval: 15s
  basicAuthSecret: "" # name of a Secret with the keys username and password; defaults to the generated user monitor

nodeSelector: {}
tolerations: []
podAnnotations: {}
