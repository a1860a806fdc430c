package readme

import (
	"regexp"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/suite/harness"
)

// bucket starts an S3 server on the operator's machine. The members inherit its variables.
const bucket = `
unset ${!AWS_*} {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY XDG_CONFIG_HOME
export HOME=$PWD AWS_ACCESS_KEY_ID=test AWS_SECRET_ACCESS_KEY=not-secret AWS_REGION=us-east-1 AWS_ENDPOINT_URL=http://10.0.0.254:9000
mkdir -p objects/backups attributes
S3_KEY=$AWS_ACCESS_KEY_ID S3_SECRET=$AWS_SECRET_ACCESS_KEY "$s3" 10.0.0.254:9000 "$PWD/objects" "$PWD/attributes" &
until curl -so /dev/null $AWS_ENDPOINT_URL; do sleep 0.1; done
`

// laterShell has no variable of ours, and another directory.
const laterShell = `
unset MAINSTAY_CERTS_DIR MAINSTAY_ENDPOINTS
trap 'mainstay status; grep -i backup ~/*/log' EXIT
mkdir elsewhere; cd elsewhere
says() { local text=$1; shift; mainstay "$@" > said 2>&1 && grep -q -- "$text" said || { cat said; exit 1; }; }
until mainstay status | grep -q '^context prod: healthy'; do sleep 0.5; done
mainstay del shop/open --yes
mainstay put later 1
mainstay compact --yes
says yes history shop/open
says '1 key brought back' undo --prefix shop/ --yes
test "$(mainstay get shop/open)" = yes
mainstay backup drill
mainstay ui --listen 127.0.0.1:0 -o name > address &
until grep -qs token address; do sleep 0.1; done
address=$(cat address)
curl -fsS -H "x-mainstay-page: ${address#*=}" "${address%#*}data/cluster" | grep db3
`

// TestProductionWithContext needs no flag on the cluster of the page on production, with its backup in a bucket.
func TestProductionWithContext(t *testing.T) {
	t.Parallel()
	target, s3 := harness.MustTarget(t), harness.MustTool(t, "s3")
	if !harness.Inside(t) {
		return
	}
	proveIsolation(t)
	text, _, _ := strings.Cut(page(t, "production"), "\n## 5.")
	commands := replace(t, strings.Join(blocks(text), ""), "/mnt/backups", "s3://backups/prod")
	commands = strings.NewReplacer("/etc/", "etc/", "/var/lib/", "var/lib/").Replace(commands)
	commands += strings.Join(regexp.MustCompile("mainstay context [^`]+").FindAllString(text, -1), "\n")
	shell := command(t, target, t.TempDir(), "set -eu\n"+network+remote+bucket+"set -x\n"+commands+laterShell+"kill -9 0\n")
	shell.Env = append(shell.Env, "s3="+s3)
	runToTheEnd(t, shell)
}
