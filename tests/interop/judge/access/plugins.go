package access

// The other admission plugins that are on by default. Default classes are the same for all scenarios of a seed.

import (
	"crypto/ed25519"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"slices"
	"time"
)

const (
	priorityClasses = "/apis/scheduling.k8s.io/v1/priorityclasses"
	storageClasses  = "/apis/storage.k8s.io/v1/storageclasses"
	ingressClasses  = "/apis/networking.k8s.io/v1/ingressclasses"
	runtimeClasses  = "/apis/node.k8s.io/v1/runtimeclasses"
	signingRequests = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
	clientSigner    = "kubernetes.io/kube-apiserver-client"
)

func pluginFamily(seed uint64, size int) family {
	all := scenarios(seed, "plugins", size, func(d dice, name string) [][]step {
		probes := steps(30, func(int) step {
			return pick(d, d.newPod, d.newPod, d.newPod, d.newPod, d.oldPod, d.growth, d.growth, d.storage, d.signing, d.signing, d.smaller)(name)
		})
		// The real server reports a terminating namespace only once its informer has seen the deletion.
		ending := steps(4, func(int) step { return d.lifecycle(name) })
		binding := object{"target": object{"name": d.word("zoned", "zoned", "missing")}}
		d.maybe(2, binding, "metadata", object{"labels": object{"topology.kubernetes.io/zone": "own", "other": "x"}})
		probes = append(probes, post(core(name, "pods/old/binding"), named("old", binding)), get(core(name, "pods/old")).keep("metadata.labels"))
		return [][]step{d.pluginSetup(name), d.pluginObjects(name), probes, {remove("/api/v1/namespaces/" + name)}, ending}
	})
	teardown := []step{remove(priorityClasses + "/usual"), remove(storageClasses), remove(ingressClasses)}
	return family{name: "plugins", scenarios: append(all, scenario{"plugins-classes", [][]step{diceFor(seed, "classes").classes()}}), teardown: teardown}
}

func (d dice) classes() []step {
	marked := func(annotation string) object {
		return object{"metadata": object{"annotations": object{annotation + "/is-default-class": d.word("true", "true", "true", "True")}}}
	}
	scheduling := object{"nodeSelector": object{"sandbox": "yes"}, "tolerations": list{d.toleration(), d.toleration()}}
	topology := object{"topology.kubernetes.io/zone": "z", "topology.kubernetes.io/region": "r", "topology.kubernetes.io/other": "o", "kubernetes.io/hostname": "h"}
	room := object{"status": object{"allocatable": object{"cpu": "2", "memory": "1Gi"}}}
	return []step{
		post(priorityClasses, named("usual", object{"value": 5, "globalDefault": !d.oneIn(4)})),
		post(priorityClasses, named("patient", object{"value": 7, "preemptionPolicy": "Never"})),
		post(storageClasses, named("growing", marked(d.word("storageclass.kubernetes.io", "storageclass.beta.kubernetes.io")), object{"provisioner": "p", "allowVolumeExpansion": true})),
		post(storageClasses, named("fixed", object{"provisioner": "p"})),
		post(ingressClasses, named("front", marked("ingressclass.kubernetes.io"), object{"spec": object{"controller": "example.com/c"}})),
		post(runtimeClasses, named("sandbox", object{"handler": "h", "overhead": object{"podFixed": object{"cpu": "250m"}}, "scheduling": scheduling})),
		post(runtimeClasses, named("light", object{"handler": "h"})),
		post("/api/v1/nodes", labelled("zoned", topology)),
		post("/api/v1/nodes", labelled("small", object{"kubernetes.io/os": "linux"}, room)),
		post("/api/v1/nodes", labelled("windows", object{"kubernetes.io/os": "windows"}, room)),
		post("/api/v1/nodes", named("featured", object{"status": merged(room["status"].(object), object{"declaredFeatures": nodeFeatures})})),
	}
}

func (d dice) pluginSetup(name string) []step {
	account := object{"secrets": list{object{"name": "listed"}}}
	d.maybe(2, account, "imagePullSecrets", list{object{"name": "listed"}})
	d.maybe(2, account, "automountServiceAccountToken", true, false)
	d.maybe(2, account, "metadata", object{"annotations": object{"kubernetes.io/enforce-mountable-secrets": d.word("true", "true", "1", "no")}})
	labels := object{}
	d.maybe(2, labels, "resource.kubernetes.io/admin-access", "true", "True")
	all := namespace(name, labels)
	// The finalizer keeps the namespace after its deletion.
	within(all[0].Body.(object), "metadata")["finalizers"] = list{"example.com/keep"}
	group := list{"certificates.k8s.io"}
	return slices.Concat(all, []step{post(core(name, "serviceaccounts"), named("robot", account))}, grant(name, name+"-a",
		object{"apiGroups": group, "resources": list{"certificatesigningrequests", "certificatesigningrequests/approval", "certificatesigningrequests/status", "clustertrustbundles"}, "verbs": list{"*"}},
		object{"apiGroups": group, "resources": list{"signers"}, "verbs": d.some(3, "approve", "sign", "attest"), "resourceNames": d.some(2, "example.com/a", "example.com/*", "example.com/b", "*")}))
}

func (d dice) pluginObjects(name string) []step {
	claim := object{"accessModes": list{"ReadWriteOnce"}, "resources": object{"requests": object{"storage": "1Gi"}}, "storageClassName": d.word("growing", "growing", "fixed", "missing", "")}
	claims := core(name, "persistentvolumeclaims")
	modest := func(name string) object {
		return merged(container(name), object{"resources": object{"requests": object{"cpu": "100m", "memory": "64Mi"}}})
	}
	placed := object{"containers": list{modest("a"), modest("b")}, "initContainers": list{modest("first")}, "nodeName": d.word("small", "small", "featured", "featured", "windows", "zoned", "missing")}
	d.maybe(3, placed, "resources", object{"requests": object{"cpu": "1500m"}})
	return []step{
		post(core(name, "pods"), named("old", object{"spec": merged(podSpec(), object{"serviceAccountName": "robot", "priorityClassName": d.word("", "patient")})})),
		post(core(name, "pods"), named("placed", object{"spec": placed})),
		post(claims, named("old", object{"spec": claim})),
		patch(claims+"/old/status", object{"status": object{"phase": d.word("Bound", "Bound", "Pending"), "capacity": object{"storage": "1Gi"}}}),
		post(signingRequests, signingRequest(name, "example.com/a", "devs")),
	}
}

func (d dice) toleration() object {
	toleration := object{"key": d.word("node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable", "own", "own", ""), "operator": "Exists", "effect": d.word("", "NoExecute", "NoSchedule")}
	if toleration["key"] != "" && d.oneIn(3) {
		toleration["operator"], toleration["value"] = "Equal", d.word("a", "b")
	}
	if toleration["effect"] == "NoExecute" {
		d.maybe(2, toleration, "tolerationSeconds", 5, 600)
	}
	return toleration
}

func (d dice) secretUser(name string) object {
	own, secret := container(name), d.word("listed", "listed", "other")
	d.maybe(5, own, "env", list{object{"name": "A", "valueFrom": object{"secretKeyRef": object{"name": secret, "key": "k"}}}})
	d.maybe(5, own, "envFrom", list{object{"secretRef": object{"name": secret}}})
	return own
}

func (d dice) newPod(namespace string) step {
	own, secret := d.secretUser("a"), d.word("listed", "other")
	spec, pod := object{"containers": list{own}}, object{}
	d.maybe(4, spec, "initContainers", list{d.secretUser("first")})
	d.maybe(2, spec, d.word("serviceAccountName", "serviceAccountName", "serviceAccount"), "robot", "robot", "robot", "robot", "missing")
	d.maybe(4, spec, "automountServiceAccountToken", true, false)
	d.maybe(6, spec, "imagePullSecrets", list{object{"name": secret}})
	if d.oneIn(3) {
		volume := d.word("v", "kube-api-access-other")
		projected := pick(d, object{"secret": object{"name": secret}}, object{"serviceAccountToken": object{"path": "t"}})
		spec["volumes"] = list{merged(object{"name": volume}, pick(d, object{"secret": object{"secretName": secret}}, object{"emptyDir": object{}},
			object{"projected": object{"sources": list{projected}}}, object{"csi": object{"driver": "d", "nodePublishSecretRef": object{"name": secret}}}))}
		d.maybe(2, own, "volumeMounts", list{object{"name": volume, "mountPath": "/var/run/secrets/kubernetes.io/serviceaccount"}})
	}
	d.maybe(3, spec, "priorityClassName", "usual", "patient", "patient", "system-node-critical", "missing")
	d.maybe(10, spec, "priority", 0, 5, 7)
	d.maybe(10, spec, "preemptionPolicy", "Never", "PreemptLowerPriority")
	d.maybe(3, spec, "runtimeClassName", "sandbox", "sandbox", "sandbox", "light", "missing")
	d.maybe(10, spec, "overhead", object{"cpu": "250m"}, object{"cpu": "0.25"}, object{"cpu": "1"}, object{})
	d.maybe(5, spec, "nodeSelector", object{"sandbox": "yes"}, object{"sandbox": "no"}, object{"a": "b"})
	d.maybe(2, spec, "tolerations", repeat(1+d.IntN(3), func(int) any { return d.toleration() }))
	d.maybe(6, spec, "nodeName", "zoned", "missing")
	if d.oneIn(8) {
		spec["nodeName"], pod["metadata"] = "zoned", object{"annotations": object{"kubernetes.io/config.mirror": "x"}}
	}
	return post(core(namespace, "pods"), named("new", pod, object{"spec": spec})).dry().keep(admitted...)
}

var admitted = []string{
	"metadata.labels", "spec.serviceAccountName", "spec.serviceAccount", "spec.volumes", "spec.containers.volumeMounts", "spec.initContainers.volumeMounts", "spec.imagePullSecrets",
	"spec.priority", "spec.priorityClassName", "spec.preemptionPolicy", "spec.overhead", "spec.nodeSelector", "spec.tolerations",
}

func (d dice) oldPod(namespace string) step {
	pod := core(namespace, "pods/old")
	return pick(d,
		patch(pod, object{"spec": object{d.word("priority", "preemptionPolicy", "tolerations"): nil}}),
		patch(pod+"/ephemeralcontainers", object{"spec": object{"ephemeralContainers": list{d.secretUser("debugger")}}}),
	).dry().keep(admitted...)
}

var nodeFeatures = list{"InPlacePodLevelResourcesVerticalScaling", "InPlacePodVerticalScalingInitContainers"}

// growth resizes a pod that is bound to a node.
func (d dice) growth(namespace string) step {
	resources := object{"requests": object{}}
	for _, name := range d.some(2, "cpu", "memory") {
		within(resources, "requests")[name] = d.word(amounts[name][1:]...)
	}
	own := func(name string) list { return list{object{"name": name, "resources": resources}} }
	change := pick(d, object{"containers": own("a")}, object{"containers": own("a")}, object{"initContainers": own("first")}, object{"resources": resources})
	if d.oneIn(8) {
		return patch(core(namespace, "pods/placed"+d.word("", "/resize")), object{"spec": object{"activeDeadlineSeconds": 5}}).dry()
	}
	return patch(core(namespace, "pods/placed/resize"), object{"spec": change}).with("Content-Type", strategicPatch).dry().unordered()
}

func (d dice) storage(namespace string) step {
	claims := core(namespace, "persistentvolumeclaims")
	claim := d.claim()
	d.maybe(4, within(claim, "spec"), "storageClassName", "")
	volume := object{"accessModes": list{"ReadWriteOnce"}, "capacity": object{"storage": "1Gi"}, "hostPath": object{"path": "/a"}}
	return pick(d,
		post(claims, named("new", claim)), post("/api/v1/persistentvolumes", named("new", object{"spec": volume})),
		post("/apis/storage.k8s.io/v1/volumeattributesclasses", named("new", object{"driverName": "d", "parameters": object{"a": "b"}})),
		patch(claims+"/old", object{"spec": object{"resources": object{"requests": object{"storage": d.word("1024Mi", "2Gi", "2Gi")}}}}),
	).dry().keep("metadata.finalizers", "spec.storageClassName")
}

// A fixed key, with deterministic signatures: requests must be equal in all runs.
var signingKey = ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))

func signingRequest(name, signer string, groups ...string) object {
	subject := pkix.Name{CommonName: "system:masters", Organization: groups}
	der := must(x509.CreateCertificateRequest(nil, &x509.CertificateRequest{Subject: subject}, signingKey))
	request := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der})
	return named(name, object{"spec": object{"signerName": signer, "request": request, "usages": list{"client auth"}}})
}

func authority() []byte {
	own := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "a"}, NotBefore: time.Unix(1<<30, 0), NotAfter: time.Unix(1<<32, 0), IsCA: true, BasicConstraintsValid: true}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(nil, own, own, signingKey.Public(), signingKey))})
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (d dice) signing(name string) step {
	condition := func(kind string) object {
		return object{"status": object{"conditions": list{object{"type": kind, "status": "True"}}}}
	}
	own, signer := signingRequests+"/"+name, d.word("a", "b", "c")
	bundle := named("example.com:"+signer+":x", object{"spec": object{"signerName": "example.com/" + signer, "trustBundle": string(authority())}})
	return pick(d,
		post(signingRequests, signingRequest("new", d.word(clientSigner, clientSigner, "example.com/a"), d.some(2, "system:masters", "system:masters2", "devs")...)),
		patch(own+"/approval", condition(d.word("Approved", "Denied"))), patch(own+"/approval", object{"spec": object{"signerName": "example.com/b"}}),
		patch(own+"/status", pick(d, condition("Failed"), object{"status": object{"certificate": authority()}}, object{})),
		patch(own+"/status", merged(condition("Failed"), object{"spec": object{"signerName": "example.com/b"}})),
		post("/apis/certificates.k8s.io/v1/clustertrustbundles", bundle),
	).dry().by(name + "-a")
}

func (d dice) smaller(namespace string) step {
	ingress := object{"spec": object{"defaultBackend": object{"service": object{"name": "s", "port": object{"number": 80}}}}}
	d.maybe(3, within(ingress, "spec"), "ingressClassName", "own")
	d.maybe(3, ingress, "metadata", object{"annotations": object{"kubernetes.io/ingress.class": "own"}})
	taint := object{"key": d.word("node.kubernetes.io/not-ready", "own"), "effect": d.word("NoSchedule", "NoExecute")}
	devices := object{"devices": object{"requests": list{object{"name": "r", "exactly": object{"deviceClassName": "gold", "adminAccess": !d.oneIn(4)}}}}}
	return pick(d,
		post(grouped("networking.k8s.io/v1", namespace, "ingresses"), named("new", ingress)),
		post("/api/v1/nodes", named("new", object{"spec": object{"taints": pick(d, nil, list{taint})}})),
		post(priorityClasses, named("new", object{"value": 1, "globalDefault": d.oneIn(2)})), patch(priorityClasses+"/"+d.word("usual", "patient"), object{"globalDefault": true}),
		post(grouped("resource.k8s.io/v1", namespace, "resourceclaims"), named("new", object{"spec": devices})),
		post(grouped("resource.k8s.io/v1", namespace, "resourceclaimtemplates"), named("new", object{"spec": object{"spec": devices}})),
	).dry().keep("spec.ingressClassName", "spec.taints")
}

func (d dice) lifecycle(name string) step {
	review := object{"spec": object{"user": "u", "resourceAttributes": object{"namespace": name, "verb": "get"}}}
	return pick(d,
		post(core(name, "secrets"), named("new")), post(core(name, "configmaps"), named(fmt.Sprint("new-", d.IntN(9)))),
		post(core(name+"-missing", "secrets"), named("new")), put(core(name, "endpoints/new"), named("new")),
		post(grouped("authorization.k8s.io/v1", name, "localsubjectaccessreviews"), review),
		remove("/api/v1/namespaces/"+d.word("default", "kube-system", "kube-public", "kube-node-lease")),
	).dry()
}
