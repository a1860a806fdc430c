package access

// The admission plugins that are off by default, and the settings in --admission-control-config-file.

import (
	"fmt"
	"slices"
)

const (
	admissionFlag       = "admission-control-config-file"
	schedulerAnnotation = "scheduler.alpha.kubernetes.io/"
	exemptUser          = "exempt"
)

func admissionConfig(sections ...object) object {
	return object{"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration", "plugins": sections}
}

func section(plugin, version, kind string, fields object) object {
	return object{"name": plugin, "configuration": merged(object{"apiVersion": version, "kind": kind}, fields)}
}

func securitySection(fields object) object {
	return section("PodSecurity", "pod-security.admission.config.k8s.io/v1", "PodSecurityConfiguration", fields)
}

func eventSection(limits ...object) object {
	return section("EventRateLimit", "eventratelimit.admission.k8s.io/v1alpha1", "Configuration", object{"limits": limits})
}

func tolerationSection(fields object) object {
	return section("PodTolerationRestriction", "podtolerationrestriction.admission.k8s.io/v1alpha1", "Configuration", fields)
}

// hardenedConfig is like the files of distributions. Every third namespace of defaultsFamily is exempt.
func hardenedConfig(size int) object {
	var exempt []string
	for index := 0; index < size; index += 3 {
		exempt = append(exempt, fmt.Sprint("defaults-", index))
	}
	return admissionConfig(
		securitySection(object{
			"defaults":   object{"enforce": "baseline", "enforce-version": "v1.30", "warn": "restricted", "warn-version": "v1.28"},
			"exemptions": object{"namespaces": exempt, "usernames": list{exemptUser}, "runtimeClasses": list{"exempt"}},
		}),
		eventSection(object{"type": "Namespace", "qps": 1, "burst": 3}),
		object{"name": "PodNodeSelector", "path": "/absent/but/not/enabled"},
	)
}

// defaultsFamily uses only versions of the standards that every server of the recordings knows.
func defaultsFamily(seed uint64, size int) family {
	all := scenarios(seed, "defaults", size, func(d dice, name string) [][]step {
		labels := func() object {
			made := object{}
			for _, mode := range []string{"enforce", "warn", "audit"} {
				d.maybe(3, made, securityLabel+mode, "privileged", "baseline", "restricted")
				d.maybe(4, made, securityLabel+mode+"-version", "v1.24", "v1.30", "v1.33")
			}
			return made
		}
		pod := func() object {
			made := d.oddPod()
			d.maybe(5, within(made, "spec"), "runtimeClassName", "exempt", "other")
			return made
		}
		pods := core(name, "pods")
		old := steps(3, func(index int) step {
			return post(pods, named(fmt.Sprint("old-", index), pod())).as(exemptUser, "system:masters")
		})
		probes := steps(20, func(int) step {
			create := post(pods, named("new", pod()))
			return pick(d, create, create, create, create.as(exemptUser, "system:masters"), d.template(name),
				patch("/api/v1/namespaces/"+name, object{"metadata": object{"labels": labels()}})).dry()
		})
		return [][]step{namespace(name, labels()), old, probes}
	})
	classes := []step{post(runtimeClasses, named("exempt", object{"handler": "h"})), post(runtimeClasses, named("other", object{"handler": "h"}))}
	return family{name: "defaults", scenarios: append(all, scenario{"defaults-classes", [][]step{classes}})}
}

// eventFamily writes until the limit is reached, because the buckets refill while a test runs.
func eventFamily(title string) family {
	return family{name: title, scenarios: scenarios(0, title, 2, func(_ dice, name string) [][]step {
		event := object{"source": object{"component": "c", "host": "h"}, "involvedObject": object{"kind": "Pod", "namespace": name, "name": "p", "apiVersion": "v1"}}
		generated := post(core(name, "events"), merged(event, object{"metadata": object{"generateName": "generated-"}}))
		return [][]step{namespace(name, nil), {
			post(core(name, "events"), named("first", event)), generated, generated, generated.until("limit reached"), generated.dry(),
			patch(core(name, "events/first"), object{"message": "changed"}).until("limit reached"), post(core(name, "configmaps"), named("free")),
		}}
	})}
}

func placementConfig() object {
	selectors := object{"clusterDefaultNodeSelector": "pool=shared", "placement-1": "pool=shared,zone=a", "placement-2": "pool=own,zone=a,disk=ssd"}
	return admissionConfig(
		object{"name": "PodNodeSelector", "configuration": object{"podNodeSelectorPluginConfig": selectors}},
		tolerationSection(object{
			"default": list{object{"key": "a", "operator": "Equal", "value": "1", "effect": "NoSchedule"}},
			"whitelist": list{
				object{"key": "a", "operator": "Exists"}, object{"operator": "Exists", "effect": "NoExecute", "tolerationSeconds": 300},
				object{"key": "node.kubernetes.io/memory-pressure", "operator": "Exists"}, object{"key": "example.com/gpu", "operator": "Exists"},
			},
		}),
		eventSection(object{"type": "SourceAndObject", "qps": 1, "burst": 3, "cacheSize": 10}, object{"type": "User", "qps": 1000, "burst": 1000}),
	)
}

func (d dice) smallToleration() object {
	made := pick(d, object{"operator": "Exists"}, object{"operator": "Equal", "value": d.word("1", "2")}, object{"value": "1"})
	made["key"] = d.word("a", "a", "b", "example.com/gpu")
	d.maybe(1, made, "effect", "", "NoSchedule", "NoSchedule", "NoExecute")
	if made["effect"] == "NoExecute" {
		d.maybe(2, made, "tolerationSeconds", 10, 600)
	}
	return made
}

func (d dice) placedPod() object {
	one := func(name string) object {
		made := container(name)
		d.maybe(2, made, "imagePullPolicy", "Never", "IfNotPresent", "Always")
		d.maybe(3, made, "resources", object{"requests": object{"cpu": "1"}}, object{"limits": object{d.word("example.com/gpu", "example.com/fpga"): 1}})
		return made
	}
	spec := object{"containers": list{one("a")}, "tolerations": repeat(d.IntN(3), func(int) any { return d.smallToleration() })}
	d.maybe(3, spec, "initContainers", list{one("first")})
	d.maybe(2, spec, "nodeSelector", object{"pool": d.word("shared", "own")}, object{"zone": d.word("a", "b")}, object{"disk": "ssd"})
	return object{"spec": spec}
}

func placementFamily(seed uint64, size int) family {
	kept := []string{"spec.nodeSelector", "spec.tolerations", "spec.containers.imagePullPolicy", "spec.initContainers.imagePullPolicy"}
	return family{name: "placement", scenarios: scenarios(seed, "placement", 2*size, func(d dice, name string) [][]step {
		annotations := object{}
		usual := list{object{"operator": "Exists", "effect": "NoExecute"}, object{"key": "node.kubernetes.io/memory-pressure", "operator": "Exists"}}
		d.maybe(2, annotations, schedulerAnnotation+"node-selector", "", "pool=own", "pool=own", " zone = a , pool=own", "pool=own", "pool", "a b=c", "a=b c")
		d.maybe(2, annotations, schedulerAnnotation+"defaultTolerations", "", "[]", text(list{d.smallToleration(), d.smallToleration()}))
		d.maybe(2, annotations, schedulerAnnotation+"tolerationsWhitelist", "", "[]", text(slices.Concat(usual, list{d.smallToleration(), d.smallToleration(), d.smallToleration()})))
		pods := core(name, "pods")
		old := post(pods, named("old", object{"spec": podSpec()}))
		probes := steps(20, func(int) step {
			create := post(pods, named("new", d.placedPod()))
			change := pick(d, object{"containers": list{object{"name": "a", "image": "app:2"}}}, object{"activeDeadlineSeconds": 5})
			return pick(d, create, create, create, create, patch(pods+"/old", object{"spec": change}).with("Content-Type", strategicPatch)).dry().keep(kept...)
		})
		annotate := patch("/api/v1/namespaces/"+name, object{"metadata": object{"annotations": annotations}})
		return [][]step{namespace(name, nil), {old, annotate}, probes}
	})}
}

// wrongAdmissionFiles are files with which no server starts. All the plugins that they name are enabled.
func wrongAdmissionFiles() []object {
	events := eventSection(object{"type": "Server", "qps": 1, "burst": 1})
	return []object{
		admissionConfig(),
		admissionConfig(eventSection(object{"type": "Server", "qps": 1})),
		admissionConfig(events, securitySection(object{"defaults": object{"enforce": "Baseline"}})),
		admissionConfig(events, securitySection(object{"exemptions": object{"namespace": list{"a"}}})),
		admissionConfig(events, tolerationSection(object{"default": list{object{"operator": "Equal"}}})),
	}
}
