package cases

import "regexp"

// vocabularies hold the values that the API reference defines for certain fields, and near misses. The
// pattern is matched against `type.field`.
var vocabularies = []struct {
	field *regexp.Regexp
	words []string
}{
	{regexp.MustCompile(`ObjectFieldSelector\.fieldPath$`), []string{"metadata.name", "metadata.namespace", "metadata.uid", "metadata.labels", "metadata.annotations",
		"metadata.labels['a']", "metadata.labels['a b']", "metadata.annotations['Example.com/A']", "metadata.labels[a]", "metadata.name['a']", "spec.nodeName", "spec.host",
		"spec.serviceAccountName", "spec.restartPolicy", "status.hostIP", "status.hostIPs", "status.podIP", "status.podIPs", "status.phase"}},
	{regexp.MustCompile(`ResourceFieldSelector\.resource$`), []string{"limits.cpu", "requests.memory", "limits.ephemeral-storage", "requests.hugepages-2Mi", "limits.example.com/gpu", "cpu"}},
	{regexp.MustCompile(`\.(image|reference)$`), []string{"app", "app:latest", "app:1", "host:5000/app", "host:5000/app:1", "App:1", "app:", " app", "app@sha256:" + letters(64), "app:latest@sha256:" + letters(64)}},
	{regexp.MustCompile(`Sysctl\.name$`), []string{"kernel.shm_rmid_forced", "kernel/msgmax", "net.ipv4.ip_forward", "net/ipv4/conf/eth0.1/rp_filter", "fs.mqueue.msg_max", "vm.swappiness", "net.*", "foo-"}},
	{regexp.MustCompile(`Capabilities\.(add|drop)\[\]$`), []string{"ALL", "SYS_ADMIN", "CAP_SYS_ADMIN"}},
	{regexp.MustCompile(`Secret\.type$`), []string{"Opaque", "kubernetes.io/tls", "kubernetes.io/basic-auth", "kubernetes.io/ssh-auth", "kubernetes.io/dockercfg", "kubernetes.io/dockerconfigjson",
		"kubernetes.io/service-account-token", "bootstrap.kubernetes.io/token"}},
	{regexp.MustCompile(`\.signerName$`), []string{"kubernetes.io/kube-apiserver-client", "kubernetes.io/kube-apiserver-client-kubelet", "kubernetes.io/kubelet-serving", "kubernetes.io/legacy-unknown",
		"kubernetes.io/other", "example.com/a.b", "example/a", "example.com/a/b", "example.com/" + domain(400), "example.com/" + domain(600)}},
	{regexp.MustCompile(`(Requirement|Term|Constraint|Taint|Toleration)\.(key|topologyKey)$`), []string{"metadata.name", "metadata.uid", "kubernetes.io/hostname", "beta.kubernetes.io/arch",
		"failure-domain.beta.kubernetes.io/zone", "node-role.kubernetes.io/master", "node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"}},
	{regexp.MustCompile(`Condition\.type$`), []string{"Ready", "Approved", "Denied", "Failed", "Issued", "Complete", "FailureTarget", "SuccessCriteriaMet", "Suspended", "PodScheduled", "DisruptionTarget", "example.com/Own"}},
	{regexp.MustCompile(`Condition\.status$`), []string{"True", "False", "Unknown", "true"}},
	{regexp.MustCompile(`\.(verbs|apiGroups|apiVersions|resources|namespaces|clusterScope|nonResourceURLs|operations)\[\]$`), []string{"*", "*/*", "*/status", "pods/*", "pods/status", "pods", "/*", "/a*", "get", "bind"}},
	{regexp.MustCompile(`\.(apiGroup|group)$`), []string{"", "apps", "rbac.authorization.k8s.io", "snapshot.storage.k8s.io", "example.com", "a.k8s.io", "apps/v1"}},
	{regexp.MustCompile(`(Reference|Ref|Subject|Kind)\.apiVersion$`), []string{"v1", "apps/v1", "apps", "/v1", "apps/", "a/b/c"}},
	{regexp.MustCompile(`(Reference|Ref|Subject)\.kind$`), []string{"Pod", "Node", "Secret", "User", "Group", "ServiceAccount", "Role", "ClusterRole", "PersistentVolumeClaim", "VolumeSnapshot", "ReplicationController"}},
	{regexp.MustCompile(`\.priorityClassName$`), []string{"system-node-critical", "system-cluster-critical"}},
	{regexp.MustCompile(`ObjectMeta\.name$`), []string{"system-own", "system:own", "exempt", "catch-all"}},
	{regexp.MustCompile(`\.medium$`), []string{"Memory", "HugePages", "HugePages-2Mi"}},
	{regexp.MustCompile(`\.appProtocol$`), []string{"kubernetes.io/h2c", "HTTP", "a/b/c"}},
	{regexp.MustCompile(`\.runAsUserName$`), []string{`domain\user`, `a\b\c`, `\user`, `domain\`, "user@a", "...", "a\tb", letters(105), letters(256) + `\a`}},
	{regexp.MustCompile(`JSONSchemaProps\.type$`), []string{"object", "array", "string", "integer", "number", "boolean", "null"}},
	{regexp.MustCompile(`JSONSchemaProps\.pattern$`), []string{"(", "[a-", "(?=a)", `\p{L}+`, `(a)\1`}},
	{regexp.MustCompile(`(?i)jsonPath$|ReplicasPath$|SelectorPath$|ValidationRule\.fieldPath$`), []string{".spec", "spec.a", ".spec.absent", ".status.a", ".metadata.name", ".spec.a[0]", ".spec['a']", ".", ".spec.["}},
	{regexp.MustCompile(`(?i)Version(\.name|s\[\])?$`), []string{"v1", "v2", "v1beta1", "V1", "1", "1.0.0", "v1.0.0", "1.0", "1.0.0-rc.1+a"}},
}

// vocabulary returns the words for a field.
func vocabulary(field string) (p pool) {
	for _, v := range vocabularies {
		if v.field.MatchString(field) {
			p.values = append(p.values, words("", v.words...).values...)
		}
	}
	p.mistake = "well-known word"
	return p
}
