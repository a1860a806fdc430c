package access

// PodSecurity: levels and versions in the labels of namespaces, with pods and templates that deviate from a
// restricted pod in a few places.

import "fmt"

const securityLabel = "pod-security.kubernetes.io/"

func securityFamily(seed uint64, size int) family {
	return family{name: "security", scenarios: scenarios(seed, "security", size, func(d dice, name string) [][]step {
		pods, labels := core(name, "pods"), "/api/v1/namespaces/"+name
		// These pods are created before the namespace gets its labels.
		setup := append(namespace(name, nil), steps(3, func(index int) step { return post(pods, named(fmt.Sprint("old-", index), d.oddPod())) })...)
		probes := steps(25, func(int) step {
			old := fmt.Sprint(pods, "/old-", d.IntN(3))
			image := object{"spec": object{"containers": list{object{"name": "a", "image": "app:2"}}}}
			debugger := restrictedContainer("debugger")
			if d.oneIn(2) {
				d.deviate(object{}, object{}, debugger, false)
			}
			create := func() step { return post(pods, named("new", d.oddPod())) }
			return pick(d, create(), create(), create(), create(), create(), d.template(name), d.template(name),
				patch(old, pick(d, image, object{"metadata": object{"labels": object{"a": "b"}}}, object{"spec": object{"activeDeadlineSeconds": 5}})).with("Content-Type", strategicPatch),
				patch(old+"/ephemeralcontainers", object{"spec": object{"ephemeralContainers": list{debugger}}}),
				patch(labels, object{"metadata": object{"labels": d.securityLabels(true)}}),
			).dry()
		})
		return [][]step{setup, {patch(labels, object{"metadata": object{"labels": d.securityLabels(false)}})}, probes}
	})}
}

func (d dice) securityLabels(mayBeWrong bool) object {
	labels := object{}
	for _, mode := range []string{"enforce", "warn", "audit"} {
		if mode != "enforce" && !d.oneIn(3) {
			continue
		}
		labels[securityLabel+mode] = d.word("baseline", "baseline", "baseline", "restricted", "restricted", "restricted", "privileged")
		if !d.oneIn(4) {
			labels[securityLabel+mode+"-version"] = d.word("latest", fmt.Sprint("v1.", d.IntN(40)), fmt.Sprint("v1.", 18+d.IntN(20)), fmt.Sprint("v1.", 30+d.IntN(9)))
		}
	}
	if mayBeWrong && d.oneIn(3) {
		labels[securityLabel+d.word("enforce", "warn", "audit", "enforce-version", "audit-version", "other")] = d.word("Baseline", "", "1.30", "v1.030", "v2.0", "v1")
	}
	return labels
}

func restrictedContainer(name string) object {
	return merged(container(name), object{"securityContext": object{"allowPrivilegeEscalation": false, "capabilities": object{"drop": list{"ALL"}}}})
}

// oddPod is a restricted pod with up to three deviations.
func (d dice) oddPod() object {
	containers := []object{restrictedContainer("a"), restrictedContainer("b"), restrictedContainer("first")}
	pod := object{"spec": object{
		"securityContext": object{"runAsNonRoot": true, "seccompProfile": object{"type": "RuntimeDefault"}},
		"containers":      list{containers[0], containers[1]}, "initContainers": list{containers[2]},
	}}
	if d.oneIn(15) {
		return object{"spec": merged(podSpec(), object{"os": object{"name": "windows"}, "securityContext": object{"runAsNonRoot": d.oneIn(2)}})}
	}
	annotations := object{}
	for range d.IntN(4) {
		index := d.IntN(3)
		d.deviate(annotations, within(pod, "spec"), containers[index], index < 2)
	}
	if len(annotations) > 0 {
		pod["metadata"] = object{"annotations": annotations}
	}
	return pod
}

// deviate changes one setting that a standard restricts. Some of the values are allowed.
func (d dice) deviate(annotations, spec, container object, hasProbes bool) {
	own := within(container, "securityContext")
	either := pick(d, own, within(spec, "securityContext"))
	profile := pick(d, object{"type": "Unconfined"}, object{"type": "RuntimeDefault"}, object{"type": "Localhost", "localhostProfile": "p"})
	name := container["name"].(string)
	switch d.IntN(20) {
	case 0:
		spec[d.word("hostNetwork", "hostPID", "hostIPC")] = true
	case 1:
		own["privileged"], own["allowPrivilegeEscalation"] = !d.oneIn(4), nil
	case 2:
		within(own, "capabilities")["add"] = d.some(3, "NET_BIND_SERVICE", "CHOWN", "NET_RAW", "SYS_TIME", "chown", "CAP_KILL", "SYS_CHROOT", "AUDIT_WRITE", "MKNOD", "ALL")
	case 3:
		within(own, "capabilities")["drop"] = pick(d, nil, list{"all"}, list{"NET_RAW"}, list{"NET_RAW", "ALL"})
	case 4, 5:
		volumes, _ := spec["volumes"].(list)
		spec["volumes"] = append(volumes, merged(object{"name": fmt.Sprint("v", len(volumes))}, pick(d, volumeSources...)))
	case 6:
		if name != "debugger" {
			number := 80 + d.IntN(9000)
			container["ports"] = list{object{"containerPort": number, "hostPort": pick(d, 0, number, number)}}
		}
	case 7:
		either["appArmorProfile"] = profile
	case 8:
		annotations["container.apparmor.security.beta.kubernetes.io/"+name] = d.word("unconfined", "runtime/default", "localhost/p", "")
	case 9:
		either["seLinuxOptions"] = pick(d, object{"type": d.word("container_t", "container_init_t", "container_kvm_t", "container_engine_t", "spc_t")}, object{"user": "u"}, object{"role": "r", "type": "x_t"}, object{"level": "s0"})
	case 10:
		own["procMount"], spec["hostUsers"] = d.word("Unmasked", "Unmasked", "Default"), false
	case 11:
		either["seccompProfile"] = pick[any](d, profile, profile, nil)
	case 12:
		annotations[d.word("seccomp.security.alpha.kubernetes.io/pod", "container.seccomp.security.alpha.kubernetes.io/"+name)] = d.word("unconfined", "runtime/default", "docker/default", "localhost/p")
		delete(within(spec, "securityContext"), "seccompProfile")
	case 13:
		names := d.some(2, sysctls...)
		within(spec, "securityContext")["sysctls"] = repeat(len(names), func(index int) any { return object{"name": names[index], "value": "1"} })
	case 14:
		own["allowPrivilegeEscalation"] = pick[any](d, true, nil)
	case 15:
		either["runAsNonRoot"] = pick[any](d, false, true, nil)
	case 16:
		either["runAsUser"] = pick(d, 0, 0, 1000)
		d.maybe(3, spec, "hostUsers", false)
	case 17:
		within(spec, "securityContext")["windowsOptions"], spec["hostNetwork"] = object{"hostProcess": !d.oneIn(4)}, true
	case 18:
		handler := object{d.word("httpGet", "tcpSocket"): object{"port": 80, "host": d.word("", "a.example", "b.example")}}
		if hasProbes && d.oneIn(2) {
			container["lifecycle"] = object{d.word("postStart", "preStop"): handler}
		} else if hasProbes {
			container[d.word("livenessProbe", "readinessProbe", "startupProbe")] = handler
		}
	default:
		delete(container, "securityContext")
	}
}

var sysctls = []string{
	"kernel.shm_rmid_forced", "kernel.msgmax", "net.core.somaxconn", "net.ipv4.ip_local_port_range", "net.ipv4.ip_unprivileged_port_start",
	"net.ipv4.tcp_syncookies", "net.ipv4.ping_group_range", "net.ipv4.ip_local_reserved_ports", "net.ipv4.tcp_keepalive_time",
	"net.ipv4.tcp_fin_timeout", "net.ipv4.tcp_keepalive_intvl", "net.ipv4.tcp_keepalive_probes", "net.ipv4.tcp_rmem", "net.ipv4.tcp_wmem",
	"net.ipv4.tcp_slow_start_after_idle", "net.ipv4.tcp_notsent_lowat", "net/ipv4/tcp_syncookies",
}

var volumeSources = []object{
	{"hostPath": object{"path": "/a"}}, {"hostPath": object{"path": "/b"}}, {"emptyDir": object{}}, {"configMap": object{"name": "c"}},
	{"secret": object{"secretName": "s"}}, {"nfs": object{"server": "s", "path": "/"}}, {"csi": object{"driver": "d.example"}},
	{"persistentVolumeClaim": object{"claimName": "c"}}, {"image": object{"reference": "r"}}, {"downwardAPI": object{}},
	{"iscsi": object{"targetPortal": "p", "iqn": "iqn.2020-01.com.example:a", "lun": 0}}, {"fc": object{"wwids": list{"w"}}},
	{"flexVolume": object{"driver": "d"}}, {"gcePersistentDisk": object{"pdName": "p"}}, {},
}

// template creates one of the kinds that contain a pod.
func (d dice) template(namespace string) step {
	template := named("", d.oddPod())
	delete(within(template, "metadata"), "name")
	switch kind := d.word("deployments", "replicasets", "daemonsets", "statefulsets", "jobs", "cronjobs", "podtemplates", "replicationcontrollers"); kind {
	case "jobs", "cronjobs":
		within(template, "spec")["restartPolicy"] = "Never"
		spec := object{"template": template}
		if kind == "cronjobs" {
			spec = object{"schedule": "@daily", "jobTemplate": object{"spec": spec}}
		}
		return post(grouped("batch/v1", namespace, kind), named("new", object{"spec": spec}))
	case "podtemplates":
		return post(core(namespace, kind), named("new", object{"template": template}))
	case "replicationcontrollers":
		return post(core(namespace, kind), named("new", object{"spec": object{"template": deploymentSpec(template)["template"]}}))
	default:
		return post(grouped("apps/v1", namespace, kind), named("new", object{"spec": deploymentSpec(template)}))
	}
}
