tag: "3.5"
removeMemberOnContainerTermination: true
