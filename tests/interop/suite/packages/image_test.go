package packages

import (
	"archive/tar"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	"mainstay.dev/tests/interop/suite/harness"
)

// kubeadm is the command line in the static pod that kubeadm 1.35 creates for a node named node1 at
// 127.0.0.2.
var kubeadm = []string{
	"etcd",
	"--advertise-client-urls=https://127.0.0.2:2379",
	"--cert-file=/etc/kubernetes/pki/etcd/server.crt",
	"--client-cert-auth=true",
	"--data-dir=/var/lib/etcd",
	"--feature-gates=InitialCorruptCheck=true",
	"--initial-advertise-peer-urls=https://127.0.0.2:2380",
	"--initial-cluster=node1=https://127.0.0.2:2380",
	"--key-file=/etc/kubernetes/pki/etcd/server.key",
	"--listen-client-urls=https://127.0.0.1:2379,https://127.0.0.2:2379",
	"--listen-metrics-urls=http://127.0.0.1:2381",
	"--listen-peer-urls=https://127.0.0.2:2380",
	"--name=node1",
	"--peer-cert-file=/etc/kubernetes/pki/etcd/peer.crt",
	"--peer-client-cert-auth=true",
	"--peer-key-file=/etc/kubernetes/pki/etcd/peer.key",
	"--peer-trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt",
	"--snapshot-count=10000",
	"--trusted-ca-file=/etc/kubernetes/pki/etcd/ca.crt",
	"--watch-progress-notify-interval=5s",
}

// TestImage reads the image both as an OCI image and the way `docker load` does. It then starts the
// image with the command line of kubeadm's static pod.
func TestImage(t *testing.T) {
	archive := release(t, "mainstay-*-linux-amd64.image.tar")
	if !harness.Inside(t) {
		return
	}
	image := read(t, archive)
	config, err := image.ConfigFile()
	if err != nil {
		t.Fatal(err)
	}
	if config.OS != "linux" || config.Architecture != "amd64" || config.Config.Cmd[0] != "/usr/local/bin/etcd" {
		t.Errorf("the image is for %s on %s and starts %q", config.OS, config.Architecture, config.Config.Cmd)
	}
	root := extract(t, image)
	addLibraries(t, root, "usr/local/bin/mainstay")

	pki := filepath.Join(root, "etc/kubernetes/pki/etcd")
	if err := os.MkdirAll(pki, 0o755); err != nil {
		t.Fatal(err)
	}
	certs, err := harness.NewTLS(t.TempDir(), "kube-apiserver-etcd-client")
	if err != nil {
		t.Fatal(err)
	}
	for name, from := range map[string]string{
		"ca.crt": certs.CAFile, "server.crt": certs.CertFile, "server.key": certs.KeyFile, "peer.crt": certs.CertFile, "peer.key": certs.KeyFile,
	} {
		must(t, exec.Command("cp", from, filepath.Join(pki, name)))
	}
	start(t, &exec.Cmd{
		Path:        onPath(t, root, config.Config.Env, kubeadm[0]),
		Args:        kubeadm,
		Env:         config.Config.Env,
		Dir:         config.Config.WorkingDir,
		SysProcAttr: &syscall.SysProcAttr{Chroot: root},
	})

	ctx := harness.Context(t, limit)
	for _, probe := range []string{"/readyz", "/livez"} {
		insist(ctx, t, func() error {
			reply, err := http.Get("http://127.0.0.1:2381" + probe)
			if err != nil {
				return err
			}
			defer reply.Body.Close()
			if reply.StatusCode != http.StatusOK {
				return errors.New(reply.Status)
			}
			return nil
		})
	}
	client, err := harness.Dial("127.0.0.1:2379", certs.Dial())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	putAndGet(ctx, t, client, client, "/registry/health")
}

// TestImageAuthorities checks the image's root certificates, and that the binary trusts a server if and
// only if the server's CA is in that bundle. The certificates of object stores are verified in the same
// way.
func TestImageAuthorities(t *testing.T) {
	archive := release(t, "mainstay-*-linux-amd64.image.tar")
	if !harness.Inside(t) {
		return
	}
	root := extract(t, read(t, archive))
	addLibraries(t, root, "usr/local/bin/mainstay")
	bundle := filepath.Join(root, "etc/ssl/certs/ca-certificates.crt")
	shipped, err := os.ReadFile(bundle)
	check(t, err)
	names := map[string]bool{}
	for block, rest := pem.Decode(shipped); block != nil; block, rest = pem.Decode(rest) {
		certificate, err := x509.ParseCertificate(block.Bytes)
		check(t, err)
		names[certificate.Subject.CommonName] = certificate.IsCA
	}
	if len(names) < 80 || !names["ISRG Root X1"] || !names["Amazon Root CA 1"] || !names["GTS Root R1"] || !names["DigiCert Global Root G2"] {
		t.Errorf("the authorities are %v", names)
	}

	certs, err := harness.NewTLS(root, "client")
	check(t, err)
	own, err := os.ReadFile(certs.CAFile)
	check(t, err)
	member := harness.Start(t, harness.Binary{Label: "image", Path: filepath.Join(root, "usr/local/bin/mainstay"), Prefix: []string{"server"}},
		harness.Options{TLS: certs, Metrics: true})
	trusts := func() bool {
		out, err := (&exec.Cmd{
			Path: "/usr/local/bin/etcdctl", Env: []string{}, Dir: "/", SysProcAttr: &syscall.SysProcAttr{Chroot: root},
			Args: []string{"etcdctl", "--endpoints=https://" + member.Addr, "--cert=/cert.pem", "--key=/key.pem", "put", "k", "v"},
		}).CombinedOutput()
		if err != nil && !strings.Contains(string(out), "unknown authority") {
			t.Fatalf("%v: %s", err, out)
		}
		return err == nil
	}
	asShipped := trusts()
	write(t, bundle, string(shipped)+string(own))
	withOwn := trusts()
	check(t, os.Remove(bundle))
	if without := trusts(); asShipped || !withOwn || without {
		t.Errorf("the server is trusted as shipped: %t, with its authority: %t, without the file: %t", asShipped, withOwn, without)
	}
}

// read opens the archive in both formats, which must contain the same image.
func read(t *testing.T, archive string) v1.Image {
	t.Helper()
	dir := t.TempDir()
	unpack(t, archive, dir)
	index, err := layout.ImageIndexFromPath(dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := validate.Index(index); err != nil {
		t.Fatal(err)
	}
	manifest, err := index.IndexManifest()
	if err != nil || len(manifest.Manifests) != 1 {
		t.Fatalf("%v, %v", manifest, err)
	}
	image, err := index.Image(manifest.Manifests[0].Digest)
	if err != nil {
		t.Fatal(err)
	}
	loaded, err := tarball.ImageFromPath(archive, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := validate.Image(loaded); err != nil {
		t.Fatal(err)
	}
	one, err := image.ConfigName()
	other, also := loaded.ConfigName()
	if one != other || errors.Join(err, also) != nil {
		t.Fatalf("%s is not %s: %v, %v", one, other, err, also)
	}
	return image
}

// extract creates the root directory of a container.
func extract(t *testing.T, image v1.Image) string {
	t.Helper()
	root := t.TempDir()
	files := mutate.Extract(image)
	defer files.Close()
	archive := tar.NewReader(files)
	for {
		entry, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return root
		}
		if err != nil {
			t.Fatal(err)
		}
		to, mode := filepath.Join(root, entry.Name), entry.FileInfo().Mode()
		switch entry.Typeflag {
		case tar.TypeDir:
			err = errors.Join(os.MkdirAll(to, mode.Perm()), os.Chmod(to, mode))
		case tar.TypeSymlink:
			err = os.Symlink(entry.Linkname, to)
		default:
			var content []byte
			if content, err = io.ReadAll(archive); err == nil {
				err = os.WriteFile(to, content, mode.Perm())
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// onPath finds a command in a root directory, like a container engine.
func onPath(t *testing.T, root string, env []string, command string) string {
	t.Helper()
	for _, variable := range env {
		if dirs, found := strings.CutPrefix(variable, "PATH="); found {
			for dir := range strings.SplitSeq(dirs, ":") {
				if _, err := os.Lstat(filepath.Join(root, dir, command)); err == nil {
					return path.Join(dir, command)
				}
			}
		}
	}
	t.Fatalf("%s is not on the path of the image: %q", command, env)
	return ""
}
