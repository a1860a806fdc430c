package chart

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/kubeadm/node"
	"mainstay.dev/tests/interop/starter"
)

// api is a namespace of an API server without nodes. The chart can look at it, but no pod or job runs.
type api struct {
	*testing.T
	version, kubeconfig, namespace string
}

func startAPI(t *testing.T) (kubeconfig string) {
	dir := t.TempDir()
	kubeconfig = filepath.Join(dir, "kubeconfig")
	server := starter.Run(t, exec.Command(node.Binary(t), "apiserver", "--data-dir="+filepath.Join(dir, "api"),
		"--bind-address=127.0.0.1", "--secure-port=0", "--write-kubeconfig="+kubeconfig))
	_, err := server.AwaitAPI(t.Context(), node.Timeout, "")
	must(t, err)
	return kubeconfig
}

func (a api) try(verb, chart, values string, flags ...string) (string, error) {
	return helmAlone(a.T, a.version, values, append([]string{verb, "store", node.Path(a.T, chart), "--no-hooks",
		"--kubeconfig=" + a.kubeconfig, "--namespace=" + a.namespace}, flags...)...)
}

// change installs or upgrades the release, and returns the notes.
func (a api) change(values string, flags ...string) string {
	a.Helper()
	out, err := a.try("upgrade", "packaging/chart", values, append(flags, "--install", "--create-namespace", "--reset-values")...)
	if err != nil {
		a.Fatalf("%v: %s", err, out)
	}
	return out
}

func (a api) refuses(text, values string) {
	a.Helper()
	if out, err := a.try("upgrade", "packaging/chart", values, "--install", "--reset-values"); err == nil || !strings.Contains(out, text) {
		a.Errorf("expected a refusal of %q with %q, got %.300s", values, text, out)
	}
}

// shell runs a script in which helm, kubectl and mainstay are found.
func (a api) shell(script string) string {
	a.Helper()
	cmd := exec.Command("/bin/sh", "-ec", script)
	path := strings.Join([]string{node.Installed(a.T, a.version+"/bin"), node.Installed(a.T, "conda/bin"), os.Getenv("PATH")}, ":")
	cmd.Dir = a.TempDir()
	cmd.Env = []string{"HOME=" + cmd.Dir, "KUBECONFIG=" + a.kubeconfig, "PATH=" + path, "NAMESPACE=" + a.namespace}
	out, err := cmd.Output()
	if err != nil {
		a.Fatalf("%s: %v, %s", script, err, err.(*exec.ExitError).Stderr)
	}
	return string(out)
}

func (a api) objects(part string, flags ...string) objects {
	return parse(a.T, a.shell(fmt.Sprintf("helm get %s store --namespace=$NAMESPACE %s", part, strings.Join(flags, " "))))
}

// has checks which of the defaults the release has.
func (a api) has(expected string) {
	a.Helper()
	all, found := a.objects("manifest"), []string{}
	for _, c := range []struct {
		name  string
		value any
	}{
		{"tls", at(all[set], container+".env.ETCD_CERTS_DIR")},
		{"login", at(a.objects("hooks")["Job/store-mainstay-setup"], "spec.template.spec.containers.enable")},
		{"policy", all["NetworkPolicy/store-mainstay"]},
		{"compaction", at(all["ConfigMap/store-mainstay"], "data.ETCD_AUTO_COMPACTION_RETENTION")},
	} {
		if c.value != nil {
			found = append(found, c.name)
		}
	}
	if strings.Join(found, " ") != expected {
		a.Errorf("the release has %v, not %q", found, expected)
	}
}

func TestDefaults(t *testing.T) {
	const everything = "tls login policy compaction"
	kubeconfig := startAPI(t)
	for name, test := range map[string]func(api){
		"new": func(a api) {
			notes := a.change("")
			a.has(everything)
			fetch := regexp.MustCompile(`\(umask .*`).FindAllString(notes, -1)
			files := a.shell(strings.Join(fetch, "\n") + "\ncat store-mainstay-ca.crt store-mainstay-tls.crt store-mainstay-tls.key")
			if strings.Count(files, "BEGIN CERTIFICATE") != 2 || !strings.Contains(files, "PRIVATE KEY") {
				a.Errorf("the commands of the notes give no certificate: %s", notes)
			}
			a.change("ui: true")
			a.has(everything)
			a.refuses("the members listen at https://", "secureDefaults: false")
		},
		"own-certificates": func(a api) {
			a.change("tls: {secret: own}")
			a.has(everything)
			a.refuses("Repeat the values", "")
		},
		"declined": func(a api) {
			a.change("secureDefaults: false")
			a.change("")
			a.has("compaction")
		},
		"earlier": func(a api) {
			if out, err := a.try("install", "tests/interop/kubeadm/chart/testdata/first-chart", "", "--create-namespace"); err != nil {
				a.Fatal(out)
			}
			if out, err := a.try("upgrade", "packaging/chart", "", "--reuse-values"); err != nil {
				a.Fatal(out)
			}
			a.has("")
			a.change("")
			a.has("")
		},
		"earlier-data": func(a api) {
			a.shell("kubectl create namespace $NAMESPACE")
			a.refuses("secureDefaults must be set", "restore: {from: 's3://a/b'}")
			a.shell(`echo '{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data-store-mainstay-1},
  spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}' | sed '1i---' | kubectl create --namespace=$NAMESPACE --filename=-`)
			a.refuses("secureDefaults must be set", "")
			a.change("secureDefaults: false")
			a.has("")
		},
		"rollback": func(a api) {
			for _, replicas := range []int{1, 5, 3} {
				a.change(fmt.Sprint("replicas: ", replicas))
			}
			for revision, isRefused := range map[int]bool{1: true, 2: false, 3: false} {
				if out, err := a.checkRollback(revision); (err != nil) != isRefused || isRefused && !strings.Contains(out, "helm upgrade with replicas=1") {
					a.Errorf("a rollback to revision %d: %v, %s", revision, err, out)
				}
			}
		},
	} {
		for _, version := range helms {
			t.Run(name+"-"+version, func(t *testing.T) { test(api{t, version, kubeconfig, name + "-" + version}) })
		}
	}
}

// checkRollback runs the first container of a revision's job before a rollback, with the variable that a kubelet would set.
func (a api) checkRollback(revision int) (string, error) {
	pod := at(a.objects("hooks", fmt.Sprint("--revision=", revision))["Job/store-mainstay-rollback"], "spec.template.spec")
	first := at(pod, "initContainers.replicas")
	if first == nil {
		first = at(pod, "containers.replicas")
	}
	cmd := exec.Command(node.Binary(a.T), texts(at(first, "command"))[1:]...)
	cmd.Dir, cmd.Env = a.TempDir(), []string{}
	variable := at(first, "env").([]any)[0]
	from := at(variable, "valueFrom.configMapKeyRef")
	if value := a.shell(fmt.Sprintf("kubectl get configmap %s --namespace=$NAMESPACE --output=jsonpath={.data.%s}", at(from, "name"), at(from, "key"))); value != "" {
		cmd.Env = []string{fmt.Sprint(at(variable, "name"), "=", value)}
	}
	out, err := cmd.CombinedOutput()
	return string(out), err
}
