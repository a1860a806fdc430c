package access

import (
	"cmp"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"mainstay.dev/tests/interop/judge/servers"
)

// The user of a request without a token.
const anonymous = "anonymous"

func tokenOf(user string) string {
	if user == "" {
		return servers.Token
	}
	return "token-" + user
}

// tokenFile has the administrator and two users for each scenario. A scenario's two users share a group.
func tokenFile(families ...family) string {
	lines := tokenOf("") + ",admin,1,system:masters\n"
	for _, f := range families {
		for _, own := range f.scenarios {
			lines += fmt.Sprintf("%s,%s-a,2,%[2]s-team\n%s,%[2]s-b,3,\"%[2]s-team,others\"\n", tokenOf(own.name+"-a"), own.name, tokenOf(own.name+"-b"))
		}
	}
	return lines
}

// A bench holds the state that the servers of one test share.
type bench struct {
	store  *servers.Server
	hooks  hookServer
	starts atomic.Int32
	// The URL at which the servers reach the store, if that is a forwarder.
	forwardedStore string
}

type server struct {
	*servers.Server
	*bench
	t      testing.TB
	isReal bool
	// The prefix of the server's keys in the store.
	prefix string
	// The lines of the audit log, by user agent.
	audited map[string][][]byte
	// The names of flow schemas and priority levels, by UID.
	flowNames sync.Map
}

// The flags that name files.
const (
	auditFlag      = "audit-policy-file"
	encryptionFlag = "encryption-provider-config"
)

// start starts a server. `configs` has the contents of files, by their flags.
func (b *bench) start(t testing.TB, isReal bool, tokens string, configs map[string]object, flags ...string) (*server, error) {
	s := &server{bench: b, t: t, isReal: isReal, prefix: fmt.Sprint("/registry-", b.starts.Add(1))}
	command := []string{os.Getenv("MAINSTAY_BIN"), "apiserver"}
	if isReal {
		command = []string{os.Getenv("KUBE_APISERVER"), "--enable-priority-and-fairness=false"}
	}
	command = append(command, "--etcd-servers="+cmp.Or(b.forwardedStore, b.store.URL), "--etcd-prefix="+s.prefix)
	files := authorityFiles()
	files["tokens.csv"] = tokens
	for flag, content := range configs {
		files[flag], command = b.hooks.fillIn(text(content)), append(command, "--"+flag+"="+flag)
	}
	if configs[authorizationFlag] != nil {
		files[reviewerFile] = b.hooks.fillIn(text(reviewerConfig("rights")))
	}
	if configs[auditFlag] != nil {
		command = append(command, "--audit-log-path=audit.log")
	}
	var err error
	if s.Server, err = servers.StartWith(append(command, flags...), files); err == nil {
		t.Cleanup(s.Stop)
	}
	return s, err
}

// runControllers runs controllers of the real controller manager, named with commas.
func (s *server) runControllers(names string) error {
	config := object{
		"apiVersion": "v1", "kind": "Config", "current-context": "c",
		"clusters": list{object{"name": "c", "cluster": object{"server": s.URL, "insecure-skip-tls-verify": true}}},
		"users":    list{object{"name": "c", "user": object{"token": tokenOf("")}}},
		"contexts": list{object{"name": "c", "context": object{"cluster": "c", "user": "c"}}},
	}
	if err := os.WriteFile(s.File("kubeconfig"), []byte(text(config)), 0o600); err != nil {
		return err
	}
	return s.Accompany(os.Getenv("KUBE_CONTROLLER_MANAGER"), "--kubeconfig=kubeconfig", "--controllers="+names,
		"--leader-elect=false", "--secure-port=0", "--kube-api-qps=1000", "--kube-api-burst=1000")
}

// Matches the servers' error messages when they refuse a file.
var refusal = regexp.MustCompile(`audit|encryption|KMSv1|(?i:authoriz)|/absent|error while parsing file|error decoding`)

// startsWith reports whether a server accepts a file: the verdict's code is 200 if so, and otherwise 400.
func (b *bench) startsWith(t testing.TB, isReal bool, file startFile) verdict {
	// The start is meant to fail on this missing file. Each server looks for it after it has read the other files,
	// and before it does anything costly.
	const later = "missing-later-file"
	flags := []string{"--kubelet-certificate-authority=" + later}
	if isReal {
		flags = []string{"--admission-control-config-file=" + later}
	}
	s, err := b.start(t, isReal, tokenFile(), map[string]object{file.Flag: file.Content}, flags...)
	switch {
	case err == nil:
		s.Stop()
	case strings.Contains(err.Error(), later):
	case refusal.MatchString(err.Error()):
		return verdict{Code: http.StatusBadRequest}
	default:
		t.Errorf("%s: the start has failed for another reason: %v", text(file), err)
	}
	return verdict{Code: http.StatusOK}
}
