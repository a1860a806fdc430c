package access

// What a kubelet may read and write: the node authorizer and NodeRestriction. Each scenario has two nodes.

import (
	"crypto/ed25519"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"slices"
	"strings"
)

type nodeScenario struct {
	dice
	name string
}

func nodeFamily(seed uint64, size int) family {
	// A refused request serves as the barrier: before our server refuses a node's request, it brings its
	// index up to date with the cache.
	barrier := func(int) []step {
		return []step{get("/api/v1/pods?limit=1"), get("/api/v1/secrets").as("system:node:barrier", "system:nodes")}
	}
	return family{name: "nodes", barrier: barrier, scenarios: scenarios(seed, "nodes", size, func(d dice, name string) [][]step {
		s := nodeScenario{d, name}
		gone := []step{remove(core(name, "pods/p0?gracePeriodSeconds=0")), remove("/api/v1/persistentvolumes/" + name + "-o0")}
		return [][]step{s.setup(), steps(4, s.pod), slices.Concat(steps(50, s.read), steps(40, s.review), steps(60, s.write)), gone, steps(30, s.read)}
	})}
}

func (s nodeScenario) node() string  { return s.name + s.word("-n0", "-n0", "-n1") }
func (s nodeScenario) other() string { return s.word("o0", "o1", "o2", "o3") }

func (s nodeScenario) byNode(next step) step { return next.as("system:node:"+s.node(), "system:nodes") }

func (s nodeScenario) setup() []step {
	all := namespace(s.name, nil)
	for _, node := range []string{s.name + "-n0", s.name + "-n1"} {
		all = append(all, post("/api/v1/nodes", labelled(node, object{"node-role.kubernetes.io/a": ""})))
	}
	storage := object{"storage": "1Gi"}
	for index := range 4 {
		own, secret := fmt.Sprint("o", index), func() object { return object{"namespace": s.name, "name": s.other()} }
		volume := object{"accessModes": list{"ReadWriteOnce"}, "capacity": storage, "claimRef": secret()}
		volume = merged(volume, pick(s.dice,
			object{"csi": object{"driver": s.name, "volumeHandle": "h", s.word("nodeStageSecretRef", "nodePublishSecretRef", "nodeExpandSecretRef", "controllerPublishSecretRef", "controllerExpandSecretRef"): secret()}},
			object{"flexVolume": object{"driver": "a/b", "secretRef": object{"name": s.other()}}},
			object{"azureFile": object{"shareName": "s", "secretName": s.other()}}))
		attachment := object{"attacher": "a", "nodeName": s.node(), "source": object{"persistentVolumeName": "v"}}
		claim := object{"accessModes": list{"ReadWriteOnce"}, "resources": object{"requests": storage}, "volumeName": s.name + "-" + own}
		all = append(all, post(core(s.name, "secrets"), named(own)), post(core(s.name, "configmaps"), named(own)), post(core(s.name, "serviceaccounts"), named(own)),
			post(core(s.name, "persistentvolumeclaims"), named(own, object{"spec": claim})),
			post("/api/v1/persistentvolumes", named(s.name+"-"+own, object{"spec": volume})),
			post("/apis/storage.k8s.io/v1/volumeattachments", named(s.name+"-"+own, object{"spec": attachment})),
			post("/apis/resource.k8s.io/v1/resourceslices", s.slice(s.name+"-"+own)))
	}
	return append(all, post("/apis/storage.k8s.io/v1/csidrivers", named(s.name, object{"spec": object{"tokenRequests": list{object{"audience": "driver"}}}})))
}

func (s nodeScenario) slice(name string) object {
	return named(name, object{"spec": object{"driver": "a.example.com", "nodeName": s.node(), "pool": object{"name": "p", "resourceSliceCount": 1}}})
}

// spec refers to up to `countMax` objects.
func (s nodeScenario) spec(countMax int) object {
	own, volumes := container("a"), list{}
	spec := object{"nodeName": s.node(), "containers": list{own}}
	for index := range s.IntN(countMax + 1) {
		name := s.other()
		plain, keyed := object{"name": name}, object{"name": name, "key": "k"}
		switch s.IntN(10) {
		case 0:
			own["env"] = list{object{"name": "A", "valueFrom": object{s.word("secretKeyRef", "configMapKeyRef"): keyed}}}
		case 1:
			spec["initContainers"] = list{merged(container("i"), object{"envFrom": list{object{s.word("secretRef", "configMapRef"): plain}}})}
		case 2:
			spec["imagePullSecrets"] = list{plain}
		case 3:
			spec["serviceAccountName"] = name
		case 4:
			spec["resourceClaims"] = list{object{"name": "r", "resourceClaimName": name}}
		default:
			claim := object{"persistentVolumeClaim": object{"claimName": name}}
			projected := pick(s.dice, object{"secret": plain}, object{"configMap": plain}, object{"serviceAccountToken": object{"path": "t", "audience": "own"}})
			volumes = append(volumes, merged(object{"name": fmt.Sprint("v", index)}, pick(s.dice, claim, claim, claim,
				object{"secret": object{"secretName": name}}, object{"configMap": plain}, object{"emptyDir": object{}}, object{"projected": object{"sources": list{projected}}},
				object{"csi": object{"driver": s.name, "nodePublishSecretRef": plain}}, object{"csi": object{"driver": s.name}},
				object{"flexVolume": object{"driver": "a/b", "secretRef": plain}})))
		}
	}
	spec["volumes"] = volumes
	return spec
}

func (s nodeScenario) pod(index int) step {
	return post(core(s.name, "pods"), named(fmt.Sprint("p", index), object{"spec": s.spec(6)}))
}

func (s nodeScenario) anyPod() string { return s.word("p0", "p1", "p2", "p3", "absent") }

func (s nodeScenario) read(int) step {
	whole, selected := s.name+"-"+s.other(), "?limit=1&fieldSelector="
	return s.byNode(get(s.word(
		core(s.name, "secrets/"+s.other()), core(s.name, "secrets/"+s.other()), core(s.name, "secrets/"+s.other()), core(s.name, "secrets"+selected+"metadata.name="+s.other()),
		core(s.name, s.word("configmaps", "persistentvolumeclaims", "serviceaccounts")+"/"+s.other()), grouped("resource.k8s.io/v1", s.name, "resourceclaims/"+s.other()),
		core(s.name, s.word("secrets", "configmaps", "pods", "services")), "/api/v1/secrets"+selected+"metadata.name="+s.other(), core("default", "secrets/"+s.other()),
		"/api/v1/persistentvolumes/"+whole, s.word("/apis/storage.k8s.io/v1/volumeattachments/", "/apis/resource.k8s.io/v1/resourceslices/")+whole,
		core(s.name, "pods/"+s.anyPod()), core(s.name, "pods"+selected+"metadata.name="+s.anyPod()), "/api/v1/nodes/"+s.node(), "/api/v1/nodes"+selected+"metadata.name="+s.node(),
		s.word("/api/v1/pods", "/apis/resource.k8s.io/v1/resourceslices", "/apis/certificates.k8s.io/v1/podcertificaterequests")+selected+"spec.nodeName"+s.word("=", "=", "!=")+s.node(),
	)))
}

// review asks about any verb and subresource, also for users whose identity almost matches a node's.
func (s nodeScenario) review(int) step {
	resource, group, _ := strings.Cut(s.word("secrets", "configmaps", "pods", "pods", "nodes", "nodes", "persistentvolumeclaims", "persistentvolumes", "serviceaccounts", "services", "endpoints", "events", "namespaces",
		"leases.coordination.k8s.io", "csinodes.storage.k8s.io", "volumeattachments.storage.k8s.io", "resourceslices.resource.k8s.io", "resourceclaims.resource.k8s.io",
		"podcertificaterequests.certificates.k8s.io", "certificatesigningrequests.certificates.k8s.io", "runtimeclasses.node.k8s.io", "deployments.apps"), ".")
	wanted := object{
		"group": group, "resource": resource, "verb": s.word("get", "get", "list", "watch", "create", "update", "patch", "delete", "deletecollection", "other"),
		"subresource": s.word("", "", "", "", "status", "status", "token", "eviction", "proxy"), "namespace": s.word(s.name, s.name, "", "kube-node-lease"),
		"name": s.word("", s.other(), s.anyPod(), s.node(), s.name+"-"+s.other()),
	}
	s.maybe(4, wanted, "fieldSelector", object{"rawSelector": "spec.nodeName=" + s.node()},
		object{"requirements": list{object{"key": "spec.nodeName", "operator": s.word("In", "In", "NotIn"), "values": s.some(2, s.node(), s.node())}}})
	spec := object{"user": "system:node:" + s.node(), "groups": list{"system:nodes"}, "resourceAttributes": wanted}
	s.maybe(20, spec, "user", "system:node:", s.node())
	s.maybe(20, spec, "groups", list{"others"})
	return post("/apis/authorization.k8s.io/v1/subjectaccessreviews", object{"spec": spec}).keep("status.allowed", "status.reason")
}

func (s nodeScenario) write(int) step {
	label := s.word("a", "example.com/a", "kubernetes.io/hostname", "kubernetes.io/a", "node.kubernetes.io/a", "a.kubelet.kubernetes.io/a", "node-restriction.kubernetes.io/a",
		"node-role.kubernetes.io/a", "a.k8s.io/a", "notk8s.io/a", "topology.kubernetes.io/zone", "beta.kubernetes.io/instance-type")
	labels := object{"metadata": object{"labels": object{label: pick[any](s.dice, "x", "", nil)}}}
	owner := object{"apiVersion": "v1", "kind": "Node", "name": s.node(), "uid": "$UID nodes/" + s.name + "-n0", "controller": true}
	source := object{"spec": object{"configSource": object{"configMap": object{"namespace": "a", "name": "a", "kubeletConfigKey": "k"}}}}
	pod, claim := s.anyPod(), core(s.name, "persistentvolumeclaims/"+s.other())
	var next step
	switch s.IntN(12) {
	case 0, 1:
		next = patch("/api/v1/nodes/"+s.node()+s.word("", "", "/status"), pick(s.dice, labels, labels, labels, source, object{"spec": object{"taints": nil}},
			object{"spec": object{"unschedulable": true}}, object{"metadata": object{"ownerReferences": list{owner}}}))
	case 2:
		next = post("/api/v1/nodes", labelled(s.name+s.word("-new", "-new", "-other"), object{label: "x"}, pick(s.dice, source, nil, nil, nil)))
		return next.dry().as("system:node:"+s.name+"-new", "system:nodes")
	case 3, 4:
		s.maybe(10, owner, "controller", false)
		s.maybe(10, owner, "blockOwnerDeletion", true)
		s.maybe(10, owner, "kind", "Pod")
		metadata := object{"annotations": object{"kubernetes.io/config.mirror": "m"}, "ownerReferences": list{owner}}
		s.maybe(10, metadata, s.word("annotations", "ownerReferences"), nil)
		spec := s.spec(1)
		if !s.oneIn(5) {
			spec["nodeName"], owner["name"] = s.name+"-n0", s.name+"-n0"
		}
		next = post(core(s.name, "pods"), named("mirror", object{"metadata": metadata, "spec": spec}))
	case 5:
		claims := object{"status": object{"resourceClaimStatuses": list{object{"name": "r", "resourceClaimName": "o1"}}}}
		next = patch(core(s.name, "pods/"+pod+s.word("/status", "/status", "/status", "")), pick(s.dice, labels, claims, object{"status": object{"message": "m"}}))
	case 6:
		next = pick(s.dice, remove(core(s.name, "pods/"+pod)), post(core(s.name, "pods/"+pod+"/eviction"), named(pod, object{"apiVersion": "policy/v1", "kind": "Eviction"})))
	case 7, 8:
		bound := object{"apiVersion": "v1", "kind": "Pod", "name": pod, "uid": "$UID namespaces/" + s.name + "/pods/" + pod}
		s.maybe(8, bound, s.word("uid", "kind"), "", "Secret")
		spec := object{"boundObjectRef": bound, "audiences": pick(s.dice, list{}, list{}, list{"own"}, list{"driver"}, list{"other"}, list{"own", "driver"})}
		next = post(core(s.name, "serviceaccounts/"+s.word("default", "default", "default", s.other())+"/token"), object{"spec": spec})
	case 9:
		next = patch(claim+s.word("/status", "/status", "/status", ""), pick(s.dice, labels, object{"status": pick(s.dice, object{"phase": "Lost"}, object{"capacity": object{"storage": "2Gi"}},
			object{"allocatedResourceStatuses": object{"storage": "NodeResizePending"}}, object{"currentVolumeAttributesClassName": "a"})}))
	case 10:
		next = pick(s.dice, post(grouped("coordination.k8s.io/v1", s.word("kube-node-lease", "kube-node-lease", s.name), "leases"), named(s.node())),
			post("/apis/storage.k8s.io/v1/csinodes", named(s.node())), post("/apis/resource.k8s.io/v1/resourceslices", s.slice(s.name+"-new")),
			remove("/apis/resource.k8s.io/v1/resourceslices/"+s.name+"-"+s.other()))
	default:
		// This key type signs deterministically, so the request is the same in each run.
		subject := pkix.Name{CommonName: "system:node:" + s.node(), Organization: []string{"system:nodes"}}
		request := must(x509.CreateCertificateRequest(nil, &x509.CertificateRequest{Subject: subject}, ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))))
		next = post("/apis/certificates.k8s.io/v1/certificatesigningrequests", named(s.name, object{"spec": object{
			"request": []byte(encoded("CERTIFICATE REQUEST", request)), "usages": list{"client auth"},
			"signerName": s.word("kubernetes.io/kubelet-serving", "kubernetes.io/kube-apiserver-client-kubelet", "example.com/a"),
		}}))
	}
	return s.byNode(next.dry())
}
