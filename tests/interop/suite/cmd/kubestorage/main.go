// Command kubestorage runs the storage tests of Kubernetes with Mainstay as their store.
//
// Run it in the suite module: go run ./cmd/kubestorage [-etcd] [-- FLAGS OF go test]. The tests are
// unmodified. Only their function that embeds etcd is replaced, by one that starts MAINSTAY_BIN.
//
// With -vectors, it prints what Kubernetes' code makes of some objects when it compresses them, for
// crates/kubernetes/model/src/codec/compressed.tsv.
package main

import (
	"bytes"
	"embed"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"mainstay.dev/tests/interop/suite/cmd/internal/modules"
)

const (
	module = "k8s.io/apiserver@v0.38.0"
	server = "pkg/storage/etcd3/testserver/"
)

// packages are those below pkg/storage whose tests start a store. The first and the last also check
// histories against the model in pkg/storage/testing/correctness.
var packages = []string{
	"./pkg/storage/etcd3", "./pkg/storage/storagebackend/factory", "./pkg/storage/cacher", "./pkg/storage/cacher/delegator",
}

var (
	dir      = flag.String("dir", filepath.Join(os.TempDir(), "mainstay-kubestorage"), "where the tests are built and run")
	realEtcd = flag.Bool("etcd", false, "run them against etcd itself, to judge the tests")
	vectors  = flag.Bool("vectors", false, "print compressed objects instead")

	//go:embed testdata
	own embed.FS
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "kubestorage:", err)
		os.Exit(1)
	}
}

func run() error {
	store := os.Getenv("MAINSTAY_BIN")
	if *realEtcd {
		store = "../bin/etcd-3.7"
	} else if store == "" && !*vectors {
		return errors.New("MAINSTAY_BIN is not set")
	}
	store, err := filepath.Abs(store)
	if err != nil {
		return err
	}
	source := filepath.Join(*dir, filepath.Base(module))
	if err := os.RemoveAll(source); err != nil {
		return err
	}
	if err := modules.Unpack(module, source, prepare); err != nil {
		return err
	}
	cmd := exec.Command("go", append(append([]string{"test", "-vet=off", "-count=1", "-timeout=30m"}, packages...), flag.Args()...)...)
	if *vectors {
		cmd = exec.Command("go", "run", "./vectors.go")
	}
	cmd.Dir, cmd.Env = source, append(os.Environ(), "STORE_BIN="+store)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}

// prepare adds our files to a copy of the module. If the function that embeds etcd is not found,
// the package has two with one name, and does not compile.
func prepare(source string) error {
	embedding := filepath.Join(source, server, "test_server.go")
	text, err := os.ReadFile(embedding)
	if err != nil {
		return err
	}
	err = os.WriteFile(embedding, bytes.Replace(text, []byte("func RunEtcd("), []byte("func runEmbedded("), 1), 0o644)
	for _, path := range []string{server + "external.go", "vectors.go"} {
		text, unread := own.ReadFile("testdata/" + filepath.Base(path))
		err = errors.Join(err, unread, os.WriteFile(filepath.Join(source, path), text, 0o644))
	}
	return err
}
