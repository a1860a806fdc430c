package main

import (
	"os"
	"path/filepath"
	"strings"

	"mainstay.dev/tests/interop/suite/cmd/internal/modules"
)

// module is the module that contains upstream's tests.
const module = "go.etcd.io/etcd/tests/v3"

// suite is a compiled test package.
type suite struct {
	name, dir, binary string
	tests             []string
}

// buildSuites copies the tests from the module cache and compiles them, with the tests for proxies
// if proxies is set. Only their go.mod is changed, because it refers to directories of etcd's
// repository.
func buildSuites(dir string, proxies bool) ([]suite, error) {
	source, err := sources(dir)
	if err != nil {
		return nil, err
	}
	packages, tags := []string{"common", "e2e"}, "e2e"
	if proxies {
		packages, tags = []string{"e2e"}, "e2e,cluster_proxy"
	}
	var suites []suite
	for _, name := range packages {
		s := suite{name: name, dir: filepath.Join(source, name), binary: filepath.Join(source, name+"-"+tags+".test")}
		if _, err := modules.Output(source, "go", "test", "-mod=mod", "-c", "-tags", tags, "-o", s.binary, "./"+name); err != nil {
			return nil, err
		}
		names, err := modules.Output(s.dir, s.binary, "-test.list", "^Test")
		if err != nil {
			return nil, err
		}
		s.tests = strings.Fields(names)
		suites = append(suites, s)
	}
	return suites, nil
}

// sources returns the directory with the copy of upstream's tests, and creates it if necessary.
func sources(dir string) (string, error) {
	version, err := modules.Output(".", "go", "list", "-m", "-f", "{{.Version}}", "go.etcd.io/etcd/server/v3")
	if err != nil {
		return "", err
	}
	source := filepath.Join(dir, "tests-"+version)
	if _, err := os.Stat(source); err != nil {
		if err := unpack(source, version); err != nil {
			return "", err
		}
	}
	return source, nil
}

func unpack(source, version string) error {
	return modules.Unpack(module+"@"+version, source, func(dir string) error {
		edit := []string{"mod", "edit"}
		for _, part := range []string{"api", "cache", "client/pkg", "client", "etcdctl", "etcdutl", "pkg", "server"} {
			edit = append(edit, "-dropreplace=go.etcd.io/etcd/"+part+"/v3")
		}
		_, err := modules.Output(dir, "go", edit...)
		return err
	})
}
