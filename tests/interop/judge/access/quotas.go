package access

// Quotas with scopes, and limit ranges.

import "fmt"

var amounts = map[string][]string{
	"cpu":               {"0", "100m", "250m", "500m", "1", "1500m", "3"},
	"memory":            {"64Mi", "100M", "256Mi", "1G", "1Gi", "3Gi"},
	"ephemeral-storage": {"100Mi", "1Gi", "2G", "5Gi"},
	"storage":           {"500Mi", "1Gi", "2G", "5Gi"},
}

// ascending returns amounts of a resource, none smaller than the one before.
func (d dice) ascending(resource string, count int) []string {
	var chosen []string
	known, index := amounts[resource], 0
	for range count {
		index = min(index+d.IntN(3), len(known)-1)
		chosen = append(chosen, known[index])
	}
	return chosen
}

func (d dice) resources() object {
	resources := object{}
	for _, name := range []string{"cpu", "memory", "ephemeral-storage"} {
		own := d.ascending(name, 2)
		if name == "ephemeral-storage" && !d.oneIn(3) {
			continue
		}
		for index, part := range []string{"requests", "limits"} {
			if !d.oneIn(5) {
				within(resources, part)[name] = own[index]
			}
		}
	}
	if d.oneIn(8) {
		within(resources, "limits")["example.com/gpu"] = d.word("1", "2")
	}
	if d.oneIn(12) {
		within(resources, "limits")["hugepages-2Mi"], within(resources, "limits")["memory"] = "4Mi", "3Gi"
	}
	return resources
}

func (d dice) hungryPod() object {
	one := func(name string) object {
		own := container(name)
		if !d.oneIn(6) {
			own["resources"] = d.resources()
		}
		return own
	}
	spec := object{"containers": repeat(1+d.IntN(2), func(index int) any { return one(fmt.Sprint("c", index)) })}
	if d.oneIn(3) {
		spec["initContainers"] = repeat(1+d.IntN(2), func(index int) any {
			own := one(fmt.Sprint("i", index))
			d.maybe(2, own, "restartPolicy", "Always")
			return own
		})
	}
	d.maybe(8, spec, "resources", object{"limits": object{"cpu": "12", "memory": "12Gi"}}, object{"requests": object{"cpu": "12"}})
	return spec
}

func (d dice) claim() object {
	spec := object{"accessModes": list{"ReadWriteOnce"}, "resources": object{"requests": object{"storage": d.word(amounts["storage"]...)}}}
	d.maybe(2, spec, "storageClassName", "gold", "tin")
	d.maybe(3, spec, "volumeAttributesClassName", "fast", "slow")
	claim := object{"spec": spec}
	d.maybe(6, claim, "metadata", object{"annotations": object{"volume.beta.kubernetes.io/storage-class": "gold"}})
	return claim
}

func limitsFamily(seed uint64, size int) family {
	return family{name: "limits", scenarios: scenarios(seed, "limits", size, func(d dice, name string) [][]step {
		old := post(core(name, "pods"), named("old", object{"spec": object{"containers": list{merged(container("a"), object{"resources": object{"requests": object{"cpu": "100m"}}})}}}))
		kinds := d.some(3, "Container", "Container", "Pod", "PersistentVolumeClaim")
		limits := repeat(len(kinds), func(index int) any { return d.limit(kinds[index]) })
		setup := append(namespace(name, nil), old, post(core(name, "limitranges"), named("limits", object{"spec": object{"limits": limits}})))
		return [][]step{setup, steps(14, func(int) step {
			create := post(core(name, "pods"), named("new", object{"spec": d.hungryPod()}))
			return pick(d, create, create, create, create, post(core(name, "persistentvolumeclaims"), named("new", d.claim())),
				d.resize(core(name, "pods/old"), "a"), patch(core(name, "pods/old"), object{"metadata": object{"labels": object{"a": "b"}}}),
			).dry().unordered().keep("metadata.annotations", "spec.containers.resources", "spec.initContainers.resources", "spec.resources")
		})}
	})}
}

func (d dice) resize(pod, container string) step {
	resources := object{"requests": object{"cpu": d.word(amounts["cpu"][1:]...)}}
	return patch(pod+"/resize", object{"spec": object{"containers": list{object{"name": container, "resources": resources}}}}).with("Content-Type", strategicPatch)
}

func (d dice) limit(kind string) object {
	limit, names := object{"type": kind}, d.some(2, "cpu", "memory", "cpu", "memory", "ephemeral-storage")
	if kind == "PersistentVolumeClaim" {
		bounds := d.ascending("storage", 2)
		return merged(limit, object{"min": object{"storage": bounds[0]}, "max": object{"storage": bounds[1]}})
	}
	for _, name := range names {
		bounds := d.ascending(name, 5)
		for index, part := range []string{"min", "defaultRequest", "default", "", "max"} {
			if part != "" && d.oneIn(2) && (kind == "Container" || part == "min" || part == "max") {
				within(limit, part)[name] = bounds[index]
			}
		}
		if d.oneIn(4) {
			within(limit, "maxLimitRequestRatio")[name] = d.word("1", "2", "2500m")
		}
	}
	return limit
}

// The real server runs without the quota controller. So the scenarios delete nothing, and the judge sets each
// quota's initial status.
func quotaFamily(seed uint64, size int) family {
	classes := scenario{"quota-classes", [][]step{{
		post("/apis/scheduling.k8s.io/v1/priorityclasses", named("high", object{"value": 10})),
		post("/apis/scheduling.k8s.io/v1/priorityclasses", named("low", object{"value": 1})),
		post("/apis/node.k8s.io/v1/runtimeclasses", named("heavy", object{"handler": "h", "overhead": object{"podFixed": object{"cpu": "250m", "memory": "64Mi"}}})),
	}}}
	return family{name: "quota", scenarios: append(scenarios(seed, "quota", size, func(d dice, name string) [][]step {
		subject := d.word("pods", "pods", "pods", "claims", "objects", "devices")
		spec, used := d.quota(subject), object{}
		for resource := range spec["hard"].(object) {
			used[resource] = "0"
		}
		quotas := core(name, "resourcequotas")
		setup := append(namespace(name, nil), post(quotas, named("quota", object{"spec": spec})),
			patch(quotas+"/quota/status", object{"status": object{"hard": spec["hard"], "used": used}}))
		return [][]step{setup, steps(12, func(index int) step { return d.consume(name, subject, index) })}
	}), classes)}
}

func (d dice) quota(subject string) object {
	hard, spec := object{}, object{}
	limit := func(countMax int, values []string, names ...string) {
		for _, name := range d.some(countMax, names...) {
			hard[name] = d.word(values...)
		}
	}
	counts, sizes := []string{"0", "1", "2", "3", "5"}, []string{"1Gi", "3G", "8Gi"}
	term := func(scope string, values ...string) object {
		term := object{"scopeName": scope, "operator": d.word("In", "NotIn", "Exists", "DoesNotExist")}
		if term["operator"] == "In" || term["operator"] == "NotIn" {
			term["values"] = d.some(2, values...)
		}
		return object{"matchExpressions": list{term}}
	}
	switch subject {
	case "pods":
		limit(1, []string{"2", "5", "9"}, "pods", "count/pods")
		d.maybe(4, spec, "scopeSelector", term("PriorityClass", "high", "low"))
		scope := d.word("", "", "", "", "Terminating", "NotTerminating", "BestEffort", "NotBestEffort", "CrossNamespacePodAffinity", "PriorityClass")
		if scope != "" {
			spec["scopes"] = list{scope}
		}
		if scope != "BestEffort" && !d.oneIn(4) {
			limit(2, []string{"1", "2500m", "8"}, "cpu", "requests.cpu", "limits.cpu")
		}
		if scope != "BestEffort" && d.oneIn(2) {
			limit(2, sizes, "memory", "requests.memory", "limits.memory")
		}
		if len(spec) == 0 && d.oneIn(2) {
			limit(2, []string{"1", "5Mi", "1Gi"}, "ephemeral-storage", "limits.ephemeral-storage", "requests.example.com/gpu", "limits.example.com/gpu", "hugepages-2Mi", "requests.hugepages-2Mi")
		}
	case "claims":
		limit(2, counts, "persistentvolumeclaims", "count/persistentvolumeclaims", "gold.storageclass.storage.k8s.io/persistentvolumeclaims")
		limit(2, sizes, "requests.storage", "gold.storageclass.storage.k8s.io/requests.storage")
		d.maybe(2, spec, "scopeSelector", term("VolumeAttributesClass", "fast", "slow"))
	case "objects":
		limit(5, counts, "secrets", "count/secrets", "services", "services.nodeports", "services.loadbalancers", "count/deployments.apps", "count/deployments")
	default:
		limit(2, []string{"0", "2", "5", "40"}, "gold.deviceclass.resource.k8s.io/devices", "tin.deviceclass.resource.k8s.io/devices", "count/resourceclaims.resource.k8s.io", "requests.deviceclass.resource.kubernetes.io/gold")
	}
	return merged(spec, object{"hard": hard})
}

// consume creates an object that the quota may count, or changes an earlier one.
func (d dice) consume(namespace, subject string, index int) step {
	name, earlier := fmt.Sprint("o", index), fmt.Sprint("/o", d.IntN(index+1))
	switch subject {
	case "pods":
		spec := d.hungryPod()
		if d.oneIn(5) {
			spec = podSpec()
		}
		d.maybe(3, spec, "activeDeadlineSeconds", 60)
		d.maybe(2, spec, "priorityClassName", "high", "low")
		d.maybe(6, spec, "runtimeClassName", "heavy")
		term := merged(object{"topologyKey": "zone"}, pick(d, object{}, object{"namespaces": list{"other"}}, object{"namespaceSelector": object{}}))
		d.maybe(3, spec, "affinity", object{d.word("podAffinity", "podAntiAffinity"): pick(d,
			object{"requiredDuringSchedulingIgnoredDuringExecution": list{term}},
			object{"preferredDuringSchedulingIgnoredDuringExecution": list{object{"weight": 1, "podAffinityTerm": term}}})})
		create, pods := post(core(namespace, "pods"), named(name, object{"spec": spec})), core(namespace, "pods")
		return pick(d, create, create, create, create, create.dry(), patch(pods+earlier, object{"spec": object{"activeDeadlineSeconds": 5}}).dry(), d.resize(pods+earlier, "c0").dry())
	case "claims":
		return post(core(namespace, "persistentvolumeclaims"), named(name, d.claim()))
	case "objects":
		service := object{"type": d.word("ClusterIP", "NodePort", "LoadBalancer"), "ports": repeat(1+d.IntN(2), func(index int) any { return object{"name": fmt.Sprint("p", index), "port": 80 + index} })}
		if service["type"] == "LoadBalancer" {
			d.maybe(2, service, "allocateLoadBalancerNodePorts", false)
		}
		fixed := object{"type": "LoadBalancer", "allocateLoadBalancerNodePorts": false, "ports": list{object{"port": 80, "nodePort": 30000}}}
		return pick(d, post(core(namespace, "services"), named(name, object{"spec": fixed})).dry(), post(core(namespace, "secrets"), named(name)), post(core(namespace, "services"), named(name, object{"spec": service})),
			post(core(namespace, "services"), named(name, object{"spec": service})), patch(core(namespace, "services")+earlier, object{"spec": object{"type": "LoadBalancer"}}).dry(),
			post(grouped("apps/v1", namespace, "deployments"), named(name, object{"spec": deploymentSpec(object{"spec": podSpec()})})))
	}
	devices := func() object {
		return merged(object{"deviceClassName": d.word("gold", "tin")}, pick(d, object{}, object{"count": 2}, object{"count": 3}, object{"allocationMode": "All"}))
	}
	requests := repeat(1+d.IntN(2), func(index int) any {
		choices := list{merged(devices(), object{"name": "a"}), merged(devices(), object{"name": "b"})}
		return merged(object{"name": fmt.Sprint("r", index)}, pick(d, object{"exactly": devices()}, object{"firstAvailable": choices}))
	})
	return post(grouped("resource.k8s.io/v1", namespace, "resourceclaims"), named(name, object{"spec": object{"devices": object{"requests": requests}}}))
}
