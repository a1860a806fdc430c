package chart

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/kubeadm/node"
)

// release is the release "store" in a namespace of its own.
type release struct {
	*node.Node
	t         *testing.T
	namespace string
	// name is that of the StatefulSet, and headless that of its service.
	name, headless string
	// helm and chart are the paths that the next command uses.
	helm, chart string
	// tls is the TLS configuration of the test's clients; nil for plaintext.
	tls *tls.Config
}

func newRelease(t *testing.T, n *node.Node) *release {
	_, namespace, _ := strings.Cut(t.Name(), "/")
	r := &release{Node: n.For(t), t: t, namespace: namespace, helm: "helm", chart: node.Path(t, "packaging/chart")}
	r.name, r.headless = "store-mainstay", "store-mainstay-members"
	r.Run("kubectl", "create", "namespace", namespace)
	t.Cleanup(func() {
		if t.Failed() {
			r.Report(namespace)
		}
		r.kubectl("delete", "statefulsets,jobs", "--all")
	})
	return r
}

func (r *release) kubectl(args ...string) string {
	r.t.Helper()
	return r.Run("kubectl", append([]string{"--namespace=" + r.namespace}, args...)...)
}

// try runs `helm install` or `helm upgrade`.
func (r *release) try(verb, values string, flags ...string) error {
	r.t.Helper()
	began := time.Now()
	_, err := r.Try(values, r.helm, append([]string{
		verb, "store", r.chart, "--namespace=" + r.namespace, "--values=-", "--timeout=" + node.Timeout.String(),
	}, flags...)...)
	r.t.Logf("%s %q took %.0f s", verb, flags, time.Since(began).Seconds())
	return err
}

func (r *release) install(values string, flags ...string) {
	r.t.Helper()
	must(r.t, r.try("install", values, flags...))
}

// upgrade changes some values, and keeps the others.
func (r *release) upgrade(values string) {
	r.t.Helper()
	r.t.Log("upgrade with", values)
	must(r.t, r.try("upgrade", values, "--reuse-values"))
}

// refuses checks that Helm fails with an error that contains text.
func (r *release) refuses(text, verb, values string, flags ...string) {
	r.t.Helper()
	if err := r.try(verb, values, flags...); err == nil || !strings.Contains(err.Error(), text) {
		r.t.Fatalf("expected a refusal with %q, got %v", text, err)
	}
}

func (r *release) uninstall() {
	r.t.Helper()
	r.Run(r.helm, "uninstall", "store", "--namespace="+r.namespace)
	r.kubectl("wait", "pods", "--selector=app.kubernetes.io/name=mainstay", "--for=delete", "--timeout="+node.Timeout.String())
}

func pod(ordinal int) string { return fmt.Sprintf("store-mainstay-%d", ordinal) }

func (r *release) pod(ordinal int) string { return fmt.Sprintf("%s-%d", r.name, ordinal) }

func (r *release) service() string { return r.name + "." + r.namespace }

func (r *release) host(ordinal int) string {
	return fmt.Sprintf("%s.%s.%s.svc.cluster.local", r.pod(ordinal), r.headless, r.namespace)
}

// settle waits until this many pods are ready with the current template, and the cluster's voters are exactly these
// pods. It returns the ids of the members.
func (r *release) settle(replicas int) []uint64 {
	r.t.Helper()
	r.kubectl("rollout", "status", "statefulset/"+r.name, "--timeout="+node.Timeout.String())
	ids := make([]uint64, replicas)
	r.Await("the members", func() error {
		for i := range replicas {
			list, err := call(r.tls, r.host(i), pb.NewClusterClient, pb.ClusterClient.MemberList, &pb.MemberListRequest{Linearizable: true})
			if err != nil {
				return err
			}
			votes := func(member *pb.Member) bool { return member.Name == r.pod(i) && !member.IsLearner }
			if len(list.Members) != replicas || !slices.ContainsFunc(list.Members, votes) {
				return fmt.Errorf("%s lists %v", r.pod(i), list.Members)
			}
			ids[i] = list.Header.MemberId
		}
		return nil
	})
	return ids
}

// loseVolume deletes a member's claim and pod, and returns when a new pod has a new claim.
func (r *release) loseVolume(ordinal int) {
	r.t.Helper()
	r.t.Log("losing the volume of", r.pod(ordinal))
	claim := "pvc/data-" + r.pod(ordinal)
	r.kubectl("delete", claim, "--wait=false")
	r.kubectl("delete", "pod", r.pod(ordinal))
	r.Await("a new volume", func() error {
		state, err := r.Try("", "kubectl", "--namespace="+r.namespace, "get", claim, "--output=jsonpath={.status.phase}{.metadata.deletionTimestamp}")
		if err == nil && state != "Bound" {
			return fmt.Errorf("the claim is %s", state)
		}
		return err
	})
}

// replace deletes a member's volume, and checks that only this member gets a new id.
func (r *release) replace(ordinal, replicas int) {
	r.t.Helper()
	before := r.settle(replicas)
	r.loseVolume(ordinal)
	for i, id := range r.settle(replicas) {
		if (id != before[i]) != (i == ordinal) {
			r.t.Fatalf("%s was %x, and is %x", r.pod(i), before[i], id)
		}
	}
}

// addSecret creates a Secret with these entries.
func (r *release) addSecret(name string, entries map[string]string) {
	r.t.Helper()
	text, err := json.Marshal(map[string]any{
		"apiVersion": "v1", "kind": "Secret", "metadata": map[string]any{"name": name, "namespace": r.namespace}, "stringData": entries,
	})
	must(r.t, err)
	r.Apply(string(text))
}

// identity returns the settings of a client with the certificate in a Secret.
func (r *release) identity(secret string) *tls.Config {
	r.t.Helper()
	var found struct{ Data map[string][]byte }
	must(r.t, json.Unmarshal([]byte(r.kubectl("get", "secret", secret, "--output=json")), &found))
	pair, err := tls.X509KeyPair(found.Data["tls.crt"], found.Data["tls.key"])
	must(r.t, err)
	config := &tls.Config{Certificates: []tls.Certificate{pair}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(found.Data["ca.crt"])
	return config
}

// newKey runs `mainstay GROUP new-key`, puts the key into a Secret, and returns the command's output.
func (r *release) newKey(group, secret string) string {
	r.t.Helper()
	path := filepath.Join(r.t.TempDir(), "key")
	out := r.Run(r.Mainstay, group, "new-key", path, "--output=name")
	key, err := os.ReadFile(path)
	must(r.t, err)
	r.addSecret(secret, map[string]string{"key": string(key)})
	return strings.TrimSpace(out)
}
