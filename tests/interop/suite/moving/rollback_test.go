package moving

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/starter"
	"mainstay.dev/tests/interop/suite/harness"
)

// place is where a member has its settings.
type place string

const (
	inFlags     place = "flags"
	inVariables place = "variables"
	inFile      place = "file"
)

// member has its settings, each as NAME=VALUE, in one place.
type member struct {
	place    place
	dir      string
	address  string
	settings []string
}

func newMember(t *testing.T, place place, scheme string) member {
	dir := t.TempDir()
	address := starter.KeepAddress(t)
	client, peer := scheme+"://"+address, scheme+"://"+starter.KeepAddress(t)
	return member{place, dir, address, []string{
		"data-dir=data", "listen-client-urls=" + client, "advertise-client-urls=" + client,
		"listen-peer-urls=" + peer, "initial-advertise-peer-urls=" + peer, "heartbeat-interval=20", "election-timeout=200",
	}}
}

func (m member) with(settings ...string) member {
	m.settings = slices.Concat(m.settings, settings)
	return m
}

// spelled returns the name of a setting as it is written in the member's place.
func (m member) spelled(setting string) string {
	name, _, _ := strings.Cut(setting, "=")
	return map[place]string{
		inFlags:     "--" + name,
		inVariables: "ETCD_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_")),
		inFile:      name + " in the configuration file",
	}[m.place]
}

// configure gives the settings to a command.
func (m member) configure(t *testing.T, cmd *exec.Cmd) *exec.Cmd {
	cmd.Dir = m.dir
	cmd.Env = slices.DeleteFunc(cmd.Environ(), func(one string) bool { return strings.HasPrefix(one, "ETCD_") })
	file := ""
	for _, setting := range m.settings {
		name, value, _ := strings.Cut(setting, "=")
		switch m.place {
		case inFlags:
			cmd.Args = append(cmd.Args, "--"+setting)
		case inVariables:
			cmd.Env = append(cmd.Env, m.spelled(setting)+"="+value)
		case inFile:
			if name == "emulate-version" {
				value = `"` + value + `"`
			}
			file += name + ": " + value + "\n"
		}
	}
	if m.place == inFile {
		must(t, os.WriteFile(filepath.Join(m.dir, "member.yaml"), []byte(file), 0o600))
		cmd.Args = append(cmd.Args, "--config-file", "member.yaml")
	}
	return cmd
}

// serve starts a server, and waits until it serves clients.
func (m member) serve(t *testing.T, cmd *exec.Cmd) *starter.Process {
	t.Helper()
	server := starter.Run(t, m.configure(t, cmd))
	ok(server.AwaitLog(t.Context(), limit, "(serving client traffic)"))(t)
	return server
}

// lookBack returns the texts of the check by their weight and their subject, as in "ends --ui".
func (m member) lookBack(t *testing.T) map[string]string {
	t.Helper()
	cmd := m.configure(t, command(t, "migrate", "check", "data", "-o", "json", "--"))
	var complaint strings.Builder
	cmd.Stderr = &complaint
	out, _ := cmd.Output()
	var report struct {
		Remarks []struct{ Weight, Text string }
	}
	if err := json.Unmarshal(out, &report); err != nil {
		t.Fatal(err, complaint.String())
	}
	found, code := map[string]string{}, 0
	for _, remark := range report.Remarks {
		subject, text, _ := strings.Cut(remark.Text, ": ")
		found[remark.Weight+" "+subject] = text
		if remark.Weight == "rejected" {
			code = 1
		}
	}
	if cmd.ProcessState.ExitCode() != code {
		t.Fatalf("%v after %s", cmd.ProcessState, out)
	}
	return found
}

// TestRollbackIsChecked compares `migrate check` with etcd, which must exit on each setting that the
// check rejects, and start with all others and with the values that it suggests.
func TestRollbackIsChecked(t *testing.T) {
	for _, release := range []string{"3.6", "3.7"} {
		for _, place := range []place{inFlags, inVariables, inFile} {
			t.Run(release+"/"+string(place), func(t *testing.T) {
				etcd, base := harness.MustEtcd(t, release).Path, newMember(t, place, "http").with("name=a")
				settings := []string{
					"emulate-version=" + release, "backup-to=backup", "auto-maintenance=true", "zone=a", "ui=false",
					"quota-backend-bytes=4GiB", "max-request-bytes=2000000", "auto-compaction-retention=2d",
					"feature-gates=LeaseCheckpoint=true,FastLeaseKeepAlive=false", "experimental-initial-corrupt-check=true",
					"experimental-compaction-batch-limit=500", "experimental-snapshot-catch-up-entries=100",
				}
				// A file has durations as numbers.
				if place != inFile {
					settings = append(settings, "grpc-keepalive-interval=1d", "grpc-keepalive-timeout=30s")
				}
				ours := base.with(settings...).serve(t, command(t, "server"))
				expect(t, 0, "", "quota", "set", "app/", "--bytes", "1MB", "--endpoints", base.address)
				must(t, ours.Stop(limit))

				found := base.with(settings...).lookBack(t)
				for subject, ends := range map[string]bool{
					base.spelled("backup-to"): true, base.spelled("auto-maintenance"): true, "limits": true,
					base.spelled("ui"): false, "revocation lists": false, "--auth-end-revoked-watches": false,
				} {
					if (found["ends "+subject] != "") != ends {
						t.Errorf("%s ends: %t, but the check says %q", subject, ends, found)
					}
				}
				fixed := base
				for _, setting := range settings {
					why, isRejected := found["rejected "+base.spelled(setting)]
					if !isRejected {
						fixed = fixed.with(setting)
						continue
					}
					refusing := starter.Run(t, base.with(setting).configure(t, exec.Command(etcd)))
					if _, err := refusing.AwaitLog(t.Context(), limit, "(serving client traffic)"); err == nil {
						t.Fatalf("etcd starts with %s, but the check says: %s", setting, why)
					}
					if _, value, has := strings.Cut(why, "; write "); has {
						name, _, _ := strings.Cut(setting, "=")
						fixed = fixed.with(name + "=" + value)
					}
				}
				if again := fmt.Sprint(fixed.lookBack(t)); strings.Contains(again, "rejected") {
					t.Errorf("after all was fixed: %s", again)
				}
				fixed.serve(t, exec.Command(etcd))
			})
		}
	}
}

// TestRollbackOfCertsDir starts etcd with the flags that the check prints for --certs-dir.
func TestRollbackOfCertsDir(t *testing.T) {
	base := newMember(t, inFlags, "https")
	certs := filepath.Join(base.dir, "certs")
	expect(t, 0, "", "cert", "init", "--certs-dir", certs)
	expect(t, 0, "", "cert", "member", "m1", "localhost", "--certs-dir", certs)
	expect(t, 0, "", "cert", "user", "root", "--certs-dir", certs)
	secure := base.with("certs-dir=certs")
	must(t, secure.serve(t, command(t, "server")).Stop(limit))
	for _, flag := range regexp.MustCompile(`--(\S+=\S+)`).FindAllStringSubmatch(secure.lookBack(t)["rejected --certs-dir"], -1) {
		base = base.with(flag[1])
	}
	if !slices.Contains(base.settings, "client-cert-auth=true") || !slices.Contains(base.settings, "name=m1") {
		t.Fatal(base.settings)
	}
	base.serve(t, exec.Command(harness.MustEtcd(t, "3.7").Path))
	expect(t, 0, "", "put", "k", "v", "--certs-dir", certs, "--endpoints", "https://"+base.address)
}
