tag: "3.5"
replicaCount: 3
removeMemberOnContainerTermination: true
# More fields of the service for clients, and more objects.
service: {}
extraDeploy: []
