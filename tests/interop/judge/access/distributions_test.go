package access

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/judge/servers"
	"mainstay.dev/tests/interop/starter"
)

// startSecureStore returns the URL of a store that asks for client certificates.
func startSecureStore(t *testing.T) string {
	url := "https://" + starter.KeepAddress(t)
	command := exec.Command(os.Getenv("MAINSTAY_BIN"), "server", "--listen-client-urls="+url, "--advertise-client-urls="+url, "--listen-peer-urls=http://127.0.0.1:0",
		"--cert-file=server.crt", "--key-file=server.key", "--trusted-ca-file=users.crt", "--client-cert-auth")
	command.Dir = t.TempDir()
	for name, content := range authorityFiles() {
		if err := os.WriteFile(filepath.Join(command.Dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	starter.Run(t, command)
	return url
}

// TestDistributions starts ours, and with KUBE_APISERVER the real server, as the programs in testdata/distributions do.
func TestDistributions(t *testing.T) {
	files := authorityFiles()
	for _, path := range must(filepath.Glob("testdata/distributions/*.yaml")) {
		files[filepath.Base(path)] = string(must(os.ReadFile(path)))
	}
	all := must(filepath.Glob("testdata/distributions/*.flags"))
	if len(all) == 0 {
		t.Fatal("there are no distributions")
	}
	privileged := merged(container("a"), object{"securityContext": object{"privileged": true}})
	for _, path := range all {
		for name, command := range map[string][]string{"ours": {os.Getenv("MAINSTAY_BIN"), "apiserver"}, "real": {os.Getenv("KUBE_APISERVER")}} {
			if command[0] == "" {
				continue
			}
			t.Run(filepath.Base(path)+"/"+name, func(t *testing.T) {
				flags := strings.ReplaceAll(string(must(os.ReadFile(path))), "$STORE", startSecureStore(t))
				for line := range strings.Lines(flags) {
					if !strings.HasPrefix(line, "#") {
						command = append(command, strings.Fields(line)...)
					}
				}
				s := &server{Server: must(servers.StartWith(command, files)), bench: &bench{}, t: t}
				defer s.Stop()
				for _, next := range append(namespace("n", nil), post(core("n", "secrets"), named("s")).until("201"), get(core("n", "secrets/s")).until("200")) {
					s.send("setup", next)
				}
				expected := "201"
				if strings.Contains(flags, "-pod-security.yaml") {
					expected = "violates PodSecurity"
				}
				s.send("pod", post(core("n", "pods"), named("p", object{"spec": object{"containers": list{privileged}}})).until(expected))
				if found := s.send("anonymous", get(core("n", "pods")).by(anonymous)).verdict; allows(found) {
					t.Errorf("anybody may list pods: %s", found)
				}
			})
		}
	}
}
