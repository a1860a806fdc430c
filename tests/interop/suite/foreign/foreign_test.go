// Package foreign tests clients from other projects with a server that uses TLS: etcd3gw from PyPI
// over the JSON gateway, and etcd3 from npm over gRPC.
//
// The programs are in ../../foreign, and foreign/install installs pinned versions of their
// packages. If an interpreter or a package is missing, the tests are skipped, or fail if CI is set.
package foreign

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"mainstay.dev/tests/interop/suite/harness"
)

// limit is the maximum duration of one client program.
const limit = 2 * time.Minute

// wanted is the output of a client that has completed all parts.
const wanted = "pairs ok\ntransactions ok\nleases ok\nlocks ok\nwatches ok\nusers ok\n"

func TestPython(t *testing.T) {
	run(t, "python3", "Python", "python", "check.py", "PYTHONPATH=")
}

func TestNode(t *testing.T) {
	run(t, "node", "Node", "node", "check.js", "NODE_PATH=")
}

func run(t *testing.T, interpreter, language, dir, script, variable string) {
	program, err := exec.LookPath(interpreter)
	if err != nil {
		harness.Missing(t, "no "+language)
	}
	packages, err := filepath.Abs(filepath.Join("../../foreign/packages", dir))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(packages); err != nil {
		harness.Missing(t, "no packages for "+language+", tests/interop/foreign/install gets them")
	}
	if dir == "node" {
		packages = filepath.Join(packages, "node_modules")
	}
	harness.EachServer(t, func(t *testing.T, bin harness.Binary) {
		// The server runs with --client-cert-auth=false. Otherwise the gateway would refuse all
		// clients whose certificate has a common name.
		certs, err := harness.NewTLS(t.TempDir(), "anybody")
		if err != nil {
			t.Fatal(err)
		}
		s := harness.Start(t, bin, harness.Options{TLS: certs, Metrics: true, Args: []string{"--client-cert-auth=false"}})
		_, port, err := net.SplitHostPort(s.Addr)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		defer cancel()
		cmd := exec.CommandContext(ctx, program, filepath.Join("../../foreign", dir, script))
		cmd.Env = []string{
			"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir(), variable + packages, "PYTHONDONTWRITEBYTECODE=1",
			"PORT=" + port, "CA=" + certs.CAFile, "CERT=" + certs.CertFile, "KEY=" + certs.KeyFile,
		}
		var stderr lastLines
		cmd.Stderr = &stderr
		out, err := cmd.Output()
		if err != nil || string(out) != wanted {
			t.Fatalf("%v\n%s%s", err, out, stderr)
		}
	})
}

// lastLines stores the end of a program's error output.
type lastLines []byte

const lastLinesMax = 4 << 10

func (l *lastLines) Write(text []byte) (int, error) {
	*l = append(*l, text...)
	if more := len(*l) - lastLinesMax; more > 0 {
		*l = (*l)[more:]
	}
	return len(text), nil
}
