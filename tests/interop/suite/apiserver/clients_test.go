package apiserver

import (
	"bytes"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/client-go/discovery"
	"k8s.io/client-go/tools/clientcmd"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// clients returns the directory in which tests/interop/kube-clients/install has run.
func clients(t *testing.T) string {
	dir := os.Getenv("KUBE_CLIENTS")
	if dir == "" {
		t.Skip("skipped: KUBE_CLIENTS is not set")
	}
	return dir
}

func output(t *testing.T, dir string, env []string, command ...string) string {
	t.Helper()
	cmd := exec.CommandContext(harness.Context(t, 4*waitTimeout), command[0], command[1:]...)
	var stderr bytes.Buffer
	cmd.Dir, cmd.Env, cmd.Stderr = dir, append(env, "PATH="+os.Getenv("PATH"), "HOME="+t.TempDir()), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s%s", command, err, out, &stderr)
	}
	return strings.TrimSpace(string(out))
}

func TestClientsOfOtherLanguagesUseTheKubeconfig(t *testing.T) {
	dir := clients(t)
	a := start(t)
	for language, command := range map[string][]string{
		"python": {"packages/conda/bin/python", "-B", "python/check.py"},
		"node":   {"packages/conda/bin/node", "node/check.mjs", dir + "/packages/node"},
		"java":   {"java", "--class-path", "packages/java/*", "java/Check.java"},
	} {
		t.Run(language, func(t *testing.T) {
			if found := output(t, dir, []string{"KUBECONFIG=" + a.kubeconfig()}, command...); found != language {
				t.Error(found)
			}
		})
	}
}

// TestSetupEnvtest needs the files of `cargo xtask dist` in MAINSTAY_RELEASE.
func TestSetupEnvtest(t *testing.T) {
	dir, release := clients(t), os.Getenv("MAINSTAY_RELEASE")
	index, err := os.ReadFile(filepath.Join(release, "envtest-releases.yaml"))
	if err != nil || !json.Valid(index) {
		t.Fatal("MAINSTAY_RELEASE has no index: ", err)
	}
	routes := http.NewServeMux()
	routes.Handle("/", http.FileServer(http.Dir(release)))
	routes.HandleFunc("/index", func(w http.ResponseWriter, r *http.Request) {
		_, _ = w.Write(bytes.ReplaceAll(index, []byte("127.0.0.1:8000"), []byte(r.Host)))
	})
	files := httptest.NewServer(routes)
	defer files.Close()
	for _, minor := range []string{"34", "37"} {
		assets := output(t, dir, nil, "packages/setup-envtest", "use", "1."+minor, "--index", files.URL+"/index", "--bin-dir", t.TempDir(), "-p", "path")
		// setup-envtest makes the directory read-only.
		t.Cleanup(func() { _ = os.Chmod(assets, 0o700) })
		own := t.TempDir()
		store := starter.NewMember(t, "default", own+"/store")
		starter.Run(t, exec.Command(assets+"/etcd", store.FlagsAlone()...))
		server := starter.Run(t, exec.Command(assets+"/kube-apiserver", "--etcd-servers="+store.URL(), "--cert-dir="+own, "--bind-address=127.0.0.1", "--secure-port=0", "--write-kubeconfig="+own+"/kubeconfig"))
		if _, err := server.AwaitLog(t.Context(), waitTimeout, "is served at"); err != nil {
			t.Fatal(err)
		}
		config, err := clientcmd.BuildConfigFromFlags("", own+"/kubeconfig")
		if err != nil {
			t.Fatal(err)
		}
		version, err := discovery.NewDiscoveryClientForConfigOrDie(config).ServerVersion()
		if err != nil || version.Minor != minor || !strings.HasSuffix(version.GitVersion, "+mainstay") {
			t.Errorf("1.%s: %v, %v", minor, version, err)
		}
	}
}
