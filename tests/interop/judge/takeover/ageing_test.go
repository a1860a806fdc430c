package takeover

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/judge/tree"
)

// The examples of webhooks and policies must not act.
const (
	withoutWebhooks = "--disable-admission-plugins=ServiceAccount,Priority,RuntimeClass,MutatingAdmissionWebhook,ValidatingAdmissionWebhook"
	withoutPolicies = withoutWebhooks + ",ValidatingAdmissionPolicy"
	isolated        = withoutPolicies + ",MutatingAdmissionPolicy"
)

type resource struct {
	version, plural, kind string
	namespaced            bool
}

func (r resource) path(namespace string) string {
	path := "/apis/" + r.version
	if r.version == "v1" {
		path = "/api/v1"
	}
	if r.namespaced && namespace != "" {
		path += "/namespaces/" + namespace
	}
	return strings.TrimSuffix(path+"/"+r.plural, "/")
}

func groupOf(version string) string { return version[:strings.Index(version, "/")+1] }

// stored returns the resources that have objects, the preferred versions first.
func (a api) stored() (all []resource) {
	versions := []string{"v1"}
	for _, group := range tree.List(a.get("/apis"), "groups") {
		for _, version := range tree.List(group, "versions") {
			versions = append(versions, tree.String(version, "groupVersion"))
		}
	}
	for _, version := range versions {
		// The examples of aggregated APIs have no server.
		if code, text := a.send("GET", resource{version: version}.path(""), ""); code == 200 {
			for _, r := range tree.List(tree.Literal(text), "resources") {
				if slices.Contains(tree.List(r, "verbs"), "watch") {
					all = append(all, resource{version, tree.String(r, "name"), tree.String(r, "kind"), tree.At(r, "namespaced") == true})
				}
			}
		}
	}
	return all
}

// fill creates each example that a release accepts.
func (a api) fill(tag string) {
	served := a.stored()
	files := append(must(filepath.Glob("../examples/*/*.yaml")), "testdata/older.yaml")
	count := 0
	for _, file := range files {
		for _, example := range must(tree.Documents(must(os.ReadFile(file)))) {
			fits := func(r resource) bool {
				return r.kind == example["kind"] && groupOf(r.version) == groupOf(tree.String(example, "apiVersion"))
			}
			index := slices.IndexFunc(served, func(r resource) bool { return fits(r) && r.version == example["apiVersion"] })
			if index < 0 {
				index = slices.IndexFunc(served, fits)
			}
			if index >= 0 {
				count++
				a.create(served[index], example, tag, count)
			}
		}
	}
	for _, r := range served {
		isBuiltIn := !strings.Contains(r.version, ".") || strings.Contains(r.version, ".k8s.io/")
		if isBuiltIn && len(tree.List(a.get(r.path("")+"?limit=1"), "items")) == 0 {
			a.t.Errorf("%s has stored no %s", tag, r.path(""))
		}
	}
}

func (a api) create(r resource, example tree.Map, namespace string, number int) {
	metadata, _ := example["metadata"].(tree.Map)
	if metadata == nil {
		metadata = tree.Map{}
	}
	if !slices.Contains([]string{"CustomResourceDefinition", "APIService", "IPAddress", "ClusterTrustBundle"}, r.kind) {
		metadata["name"] = fmt.Sprint(namespace, "-", number)
	}
	if r.kind == "LimitRange" || r.kind == "ResourceQuota" {
		namespace += "-" + r.plural
	}
	delete(metadata, "namespace")
	example["apiVersion"], example["metadata"] = r.version, metadata
	a.send("POST", namespaces, named(namespace))
	if a.code("POST", r.path(namespace), tree.Text(example)) == 201 && example["status"] != nil && r.kind != "CustomResourceDefinition" {
		a.send("MERGE", fmt.Sprint(r.path(namespace), "/", metadata["name"], "/status"), tree.Text(tree.Map{"status": example["status"]}))
	}
}

// TestAgeing lets real releases fill one store in turn. With RECORD=1 it renews the recording.
func TestAgeing(t *testing.T) {
	program(t, newest, "kube-apiserver")
	s := newStore(t)
	const beta, gates = "--runtime-config=api/beta=true", "--feature-gates=AllBeta=true"
	for _, flags := range [][]string{
		{"1.20.3", withoutWebhooks},
		{"1.25.3", withoutWebhooks},
		{"1.30.3", withoutPolicies},
		{"1.33.4", isolated, beta, gates + ",DRAAdminAccess=true,DRAPrioritizedList=true,DRAPartitionableDevices=true,DRADeviceTaints=true"},
		{newest, isolated, beta, gates},
	} {
		a := start(t, s.URL, append([]string{program(t, flags[0], "kube-apiserver")}, flags[1:]...), nil)
		a.fill("of-" + strings.ReplaceAll(flags[0], ".", "-"))
		a.Stop()
	}
	a := start(t, s.URL, []string{program(t, newest, "kube-apiserver"), isolated}, nil)
	served := a.stored()
	for _, resource := range served {
		eventually(t, "the cache", func() bool { return a.code("GET", resource.path(""), "") == 200 })
	}
	state := s.since(0)
	r := recording{Pairs: state.Kvs, Lists: map[string][]any{}}
	for _, resource := range served {
		path := resource.path("")
		r.Lists[path] = tree.List(a.get(fmt.Sprint(path, "?resourceVersionMatch=Exact&resourceVersion=", state.Header.Revision)), "items")
	}
	a.Stop()
	if os.Getenv("RECORD") != "" {
		var packed bytes.Buffer
		writer := must(gzip.NewWriterLevel(&packed, gzip.BestCompression))
		must(writer.Write([]byte(tree.Text(r))))
		must(0, writer.Close())
		must(0, os.WriteFile(recorded, packed.Bytes(), 0o644))
	}
	r.replay(t)
}

// TestTheWayBack has the real server read what we have rewritten.
func TestTheWayBack(t *testing.T) {
	real := program(t, newest, "kube-apiserver")
	r := readRecording()
	copied, own := r.replay(t)
	back := start(t, copied.URL, []string{real, isolated}, nil)
	isTouched := "?labelSelector=touched"
	for path := range r.Lists {
		eventually(t, "the cache", func() bool { return back.code("GET", path, "") == 200 })
		compareLists(t, path, tree.List(back.get(path+isTouched), "items"), tree.List(own.get(path+isTouched), "items"), copied.revision())
	}
}
