package readme

import (
	"regexp"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// lockedOut leaves the directory of a member without TLS, whose root has the password "old". Hashing has a low
// priority, so at the default cost a login times out on a busy machine.
const lockedOut = `
start() { etcd --data-dir data --bcrypt-cost 4 "$@" 2>> log & }
stop() { kill $!; wait $! || :; }
start
until etcdctl user add root:old; do sleep 0.1; done
etcdctl user grant-role root root
etcdctl auth enable
stop
`

// onlyTheNewPassword restarts the member with its usual settings.
const onlyTheNewPassword = `
stop
start
until etcdctl --user root:new put a b; do sleep 0.1; done
etcdctl --user root:old put a b 2>&1 | grep 'authentication failed'
`

// TestForgottenPassword follows the steps that reset the password of root.
func TestForgottenPassword(t *testing.T) {
	t.Parallel()
	target := harness.MustTarget(t)
	if !target.IsMainstay() {
		t.Skip("skipped: the manual is about mainstay")
	}
	if !harness.Inside(t) {
		return
	}
	const heading = "## Reset a forgotten root password"
	text := page(t, "secure")
	steps := regexp.MustCompile("(?s)" + heading + ".*?```text\n(.*?)```.*?\\$ (etcdctl [^\n]*)").FindStringSubmatch(text)
	if steps == nil {
		t.Fatal("the page has no flags for the member, or no command that sets the password")
	}
	restart := "\nstart " + strings.Join(strings.Fields(steps[1]), " ") + "\n"
	reset := "until echo new | " + steps[2] + " --interactive=false; do sleep 0.1; done"
	script := "set -eu" + lockedOut + blockAfter(t, text, heading) + restart + reset + onlyTheNewPassword
	runToTheEnd(t, command(t, target, t.TempDir(), script+"kill -9 0\n"))
}
