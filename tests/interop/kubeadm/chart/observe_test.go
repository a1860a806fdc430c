package chart

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"mainstay.dev/tests/interop/kubeadm/node"
	"mainstay.dev/tests/interop/starter"
)

// awaitBackup stops the writes, and waits until the backup has them.
func (r *release) awaitBackup(w *writes) {
	r.t.Helper()
	w.stop()
	r.Await("the backup", func() error {
		metrics := r.get("http://" + r.host(0) + ":2381/metrics")
		var revision float64
		_, line, _ := strings.Cut(metrics, "\nmainstay_backup_newest_revision ")
		if _, err := fmt.Sscan(line, &revision); err != nil || int64(revision) < w.newest {
			return fmt.Errorf("it has the revision %v of %d", revision, w.newest)
		}
		return nil
	})
}

// awaitLog waits until the log of a member contains a text count times.
func (r *release) awaitLog(ordinal int, text string, count int) {
	r.t.Helper()
	r.Await(text, func() error {
		log, err := r.Try("", "kubectl", "logs", "--namespace="+r.namespace, pod(ordinal))
		if strings.Count(log, text) < count {
			return fmt.Errorf("%v: %s", err, log)
		}
		return nil
	})
}

// checkAccess checks that a user needs a certificate, and a permission.
func (r *release) checkAccess() {
	r.t.Helper()
	anonymous := r.tls.Clone()
	anonymous.Certificates = nil
	if _, err := call(anonymous, r.service(), pb.NewKVClient, pb.KVClient.Range, &pb.RangeRequest{Key: []byte("shop/a")}); err == nil {
		r.t.Error("a client without a certificate can read")
	}
	etcdctl := func(line string) string {
		return r.kubectl(append([]string{"exec", pod(0), "--container=etcd", "--", "mainstay", "etcdctl"}, strings.Fields(line)...)...)
	}
	// A restore brings the user back.
	if !strings.Contains(etcdctl("user list"), "shop") {
		etcdctl("role add shop")
		etcdctl("role grant-permission shop readwrite --prefix shop/")
		etcdctl("user add shop --no-password")
		etcdctl("user grant-role shop shop")
	}
	shop := r.identity("store-mainstay-user-shop")
	r.Await("the user's own key", func() error {
		_, err := call(shop, r.service(), pb.NewKVClient, pb.KVClient.Put, &pb.PutRequest{Key: []byte("shop/a")})
		return err
	})
	_, err := call(shop, r.service(), pb.NewKVClient, pb.KVClient.Put, &pb.PutRequest{Key: []byte("other")})
	if err == nil || !strings.Contains(err.Error(), "permission denied") {
		r.t.Errorf("a put without a permission: %v", err)
	}
}

// startBucket serves the bucket "backups" on the node, and returns its directory. The Secret "bucket" has its keys.
func (r *release) startBucket() string {
	r.t.Helper()
	const key, secret, address = "the-key", "the-secret", node.Address + ":9000"
	dir := r.t.TempDir()
	must(r.t, os.Mkdir(dir+"/backups", 0o755))
	server := r.Command(context.Background(), node.Path(r.t, "tests/interop/bin/s3"), address, dir, r.t.TempDir())
	server.Env = append(server.Env, "S3_KEY="+key, "S3_SECRET="+secret)
	starter.Run(r.t, server)
	r.addSecret("bucket", map[string]string{"AWS_ACCESS_KEY_ID": key, "AWS_SECRET_ACCESS_KEY": secret, "AWS_ENDPOINT_URL": "http://" + address})
	return dir
}

// volume returns the directory of a member's volume.
func (r *release) volume(ordinal int) string {
	r.t.Helper()
	name := r.kubectl("get", "pvc", "data-"+pod(ordinal), "--output=jsonpath={.spec.volumeName}")
	return r.kubectl("get", "pv", name, "--output=jsonpath={.spec.local.path}")
}

func (r *release) hasWritesInClear(dir string) (found bool) {
	r.t.Helper()
	size := 0
	must(r.t, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, _ error) error {
		// Files may be deleted during the walk, so read errors are ignored.
		content, _ := os.ReadFile(path)
		found, size = found || bytes.Contains(content, []byte(prefix)), size+len(content)
		return nil
	}))
	if size == 0 {
		r.t.Fatalf("%s is empty", dir)
	}
	return found
}

func (r *release) get(url string) string {
	r.t.Helper()
	client := http.Client{Timeout: callLimit, Transport: &http.Transport{TLSClientConfig: r.tls.Clone(), DisableKeepAlives: true}}
	var body []byte
	r.Await(url, func() error {
		reply, err := client.Get(url)
		if err != nil {
			return err
		}
		defer reply.Body.Close()
		body, err = io.ReadAll(reply.Body)
		return err
	})
	return string(body)
}
