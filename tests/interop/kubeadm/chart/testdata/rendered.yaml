secureDefaults: false
existingCluster: false
