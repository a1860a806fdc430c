package takeover

import (
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/judge/tree"
)

const recorded = "testdata/aged.json.gz"

// recording is a store that real releases have filled, and the lists of the last of them.
type recording struct {
	Pairs []pair
	Lists map[string][]any
}

func readRecording() (r recording) {
	must(0, tree.Decode(must(io.ReadAll(must(gzip.NewReader(bytes.NewReader(must(os.ReadFile(recorded))))))), &r))
	return r
}

func identity(object any) string {
	return tree.String(object, "metadata", "namespace") + "/" + tree.String(object, "metadata", "name")
}

// compareLists leaves out the objects that were written after a revision.
func compareLists(t *testing.T, path string, real, own []any, revision int) {
	t.Helper()
	wanted := map[string]any{}
	for _, object := range real {
		wanted[identity(object)] = object
	}
	for _, object := range own {
		id := identity(object)
		if must(strconv.Atoi(tree.String(object, "metadata", "resourceVersion"))) <= revision {
			tree.Differences(nil, wanted[id], object, func(at tree.Path, a, b any) {
				if at.String() != "metadata.resourceVersion" {
					t.Errorf("%s %s: %s is %.200s, not %.200s", path, id, at, tree.Text(b), tree.Text(a))
				}
			})
		}
		delete(wanted, id)
	}
	for id := range wanted {
		// The leases of the recorded servers have expired.
		if !strings.HasPrefix(id, "kube-system/apiserver-") {
			t.Errorf("%s lacks %s", path, id)
		}
	}
}

// replay compares our lists with the recorded ones, and then changes each object that the releases were given.
func (r recording) replay(t *testing.T) (store, api) {
	s := newStore(t)
	s.put(r.Pairs...)
	loaded := s.revision()
	a := start(t, s.URL, ours(isolated), nil)
	count := 0
	for _, path := range tree.Keys(r.Lists) {
		compareLists(t, path, r.Lists[path], tree.List(a.get(path), "items"), loaded)
		count += len(r.Lists[path])
	}
	t.Logf("%d objects in %d lists", count, len(r.Lists))
	ofServer := regexp.MustCompile(`/masterleases/|/leases/kube-system/apiserver-|/endpoints(lices)?/default/kubernetes$|/extension-apiserver-authentication$`)
	for _, p := range s.since(loaded).Kvs {
		if !ofServer.Match(p.Key) {
			t.Errorf("the start has written %s", p.Key)
		}
	}
	for _, list := range tree.Keys(r.Lists) {
		for _, object := range r.Lists[list] {
			name, namespace := tree.String(object, "metadata", "name"), tree.String(object, "metadata", "namespace")
			if !strings.HasPrefix(name, "of-") {
				continue
			}
			version, plural := path.Split(list)
			if namespace != "" {
				version += "namespaces/" + namespace
			}
			label := tree.Map{"name": name, "labels": tree.Map{"touched": path.Base(path.Dir(list))}}
			code, text := a.send("MERGE", path.Join(version, plural, name)+"?fieldValidation=Strict", tree.Text(tree.Map{"metadata": label}))
			if code != 200 {
				t.Errorf("%s %s cannot be changed: %.400s", list, name, text)
			} else if tree.Has(object, "kind") {
				// A custom resource must lose nothing, and be accepted as it is.
				whole := tree.Edited(object, tree.Edit{Path: tree.Path{"metadata"}, Value: label})
				if tree.Text(tree.At(tree.Literal(text), "spec")) != tree.Text(tree.At(object, "spec")) {
					t.Errorf("%s %s has become %s", list, name, text)
				}
				a.want(200, "APPLY", path.Join(version, plural, name)+"?fieldManager=a&dryRun=All", tree.Text(whole))
			}
		}
	}
	return s, a
}

func TestAgedStore(t *testing.T) {
	t.Parallel()
	readRecording().replay(t)
}

func TestCheck(t *testing.T) {
	t.Parallel()
	s, directory := newStore(t), t.TempDir()
	check := func(code int, part string, flags ...string) {
		t.Helper()
		before := s.revision()
		words := ours("--check", "--etcd-servers="+s.URL, "--service-cluster-ip-range=10.0.0.0/16", "--advertise-address=192.0.2.1", "--cert-dir="+directory)
		command := exec.Command(words[0], slices.Concat(words[1:], flags)...)
		output, _ := command.CombinedOutput()
		if command.ProcessState.ExitCode() != code || !regexp.MustCompile("(?s)"+part).Match(output) {
			t.Errorf("%v: wanted %d and %q, got %v:\n%s", flags, code, part, command.ProcessState, output)
		}
		if s.revision() != before || len(must(os.ReadDir(directory))) > 0 {
			t.Errorf("%v has changed something", flags)
		}
	}
	check(1, "no keys below /registry/")
	s.put(readRecording().Pairs...)
	s.put(pair{[]byte("/registry/configmaps/default/yaml"), []byte("apiVersion: v1\nkind: ConfigMap\nmetadata:\n  name: yaml\n")})
	check(1, "NamespaceExists.*finish the cluster's upgrade.*2 problems", "--enable-admission-plugins=NamespaceExists", "--emulated-version=1.33")
	check(0, "note: /registry/podsecuritypolicy/.*no problems", "--profiling=false", "--audit-log-format=json")
	check(1, "would serve v1.storagemigration.k8s.io", "--kubernetes-version=1.37")
	check(1, "would not start.*--tls-.*/missing", "--tls-cert-file=/missing", "--tls-private-key-file=/missing")
	check(1, "audit-log-format.*authorization-policy-file.*CBOR.*api/all.*serves batch/v1.*10.0.0.0/16.*30000-32767.*7 problems",
		"--audit-log-format=legacy", "--authorization-policy-file=a", "--feature-gates=CBORServingAndStorage=true",
		"--runtime-config=api/all=true,batch/v1=false", "--service-cluster-ip-range=10.1.0.0/16", "--service-node-port-range=1-9")
	s.put(unknownVersion, pair{[]byte("/registry/validatingadmissionpolicies/odd"), []byte(`{"apiVersion": "admissionregistration.k8s.io/v1",
		"metadata": {"name": "odd"}, "spec": {"validations": [{"expression": "unknown()"}]}}`)})
	check(1, "problem: /registry/cronjobs/default/planted.*batch/v9.*policies/odd: it could not be enforced.*2 problems")

	s.call("deleterange", tree.Map{"key": []byte("/registry/clusterroles/system:controller:device-taint-eviction-controller")})
	check(1, "lacks the default roles of 1.36", "--kubernetes-version=1.36")
	if output, err := exec.Command(mainstay(), "apiserver", "--check", "--etcd-servers="+s.URL).Output(); err == nil || !bytes.Contains(output, []byte("release is not named")) {
		t.Errorf("without a version: %s", output)
	}

	decoded := must(exec.Command(mainstay(), "get", "--endpoints="+s.URL, "--prefix", "/registry/ingress/of-1-20-3/", "--decode").Output())
	if !bytes.Contains(decoded, []byte("defaultBackend:")) {
		t.Errorf("get --decode does not convert:\n%s", decoded)
	}
}

var unknownVersion = pair{[]byte("/registry/cronjobs/default/planted"), []byte("k8s\x00\x0a\x13\x0a\x08batch/v9\x12\x07CronJob\x12\x00")}

func TestOnlyTheStartDependsOnReadableObjects(t *testing.T) {
	t.Parallel()
	s := newStore(t)
	s.put(append(readRecording().Pairs, pair{[]byte("/registry/takeover.example.com/relics/default/a"), []byte("damaged")})...)
	a := start(t, s.URL, ours(isolated), nil)
	s.put(unknownVersion)
	eventually(t, "the finding", func() bool { return strings.Contains(a.Log(), "cronjobs/default/planted") })
	if !strings.Contains(a.want(200, "GET", "/metrics", ""), `mainstay_finding{id="apiserver-unreadable"`) {
		t.Error("the metrics lack the finding")
	}
	a.want(200, "GET", "/readyz", "")

	must(0, a.Restart())
	eventually(t, "the start", func() bool { return a.code("GET", "/livez", "") == 200 })
	a.want(500, "GET", "/readyz", "")
	if !strings.Contains(a.want(200, "GET", "/metrics/slis", ""), `kubernetes_healthcheck{name="readable-objects",type="readyz"} 0`) {
		t.Error("/metrics/slis lacks the failure")
	}
	a.want(200, "DELETE", "/apis/batch/v1/namespaces/default/cronjobs/planted?ignoreStoreReadErrorWithClusterBreakingPotential=true", "")
	eventually(t, "readiness", func() bool { return a.code("GET", "/readyz", "") == 200 })
}
