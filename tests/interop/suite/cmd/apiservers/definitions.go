package main

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"
)

var definitions = flag.String("crds", "", "measure the cost of CRDs instead: a directory with one CRD in each JSON file")

const (
	definitionsPath = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"

	definitionsMemory = "memory with the CRDs, MB"
	settledMemory     = "… a minute later"
	indexTime         = "CPU for `/openapi/v3`, ms"
)

var definitionRows = []row{{name: definitionsMemory}, {name: settledMemory}, {name: indexTime}}

// measureDefinitions installs CRDs, and measures what they cost ten seconds later.
func measureDefinitions(system system, dir string) (figures, error) {
	files, err := filepath.Glob(filepath.Join(*definitions, "*.json"))
	if err != nil || len(files) == 0 {
		return nil, fmt.Errorf("%s has no JSON files", *definitions)
	}
	system.access = usualAccess
	r, err := system.start(dir, false)
	if err != nil {
		return nil, err
	}
	defer r.stop()
	client := &http.Client{Transport: transport()}
	for _, file := range files {
		definition, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		if err := r.post(client, definitionsPath, string(definition)); err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
	}
	get := func() error {
		_, err := done(r.ask(context.Background(), client, "GET", "/openapi/v3", inJSON, inJSON, nil))
		return err
	}
	// The servers establish the CRDs, build their documents, and return the memory of the requests.
	for range 10 {
		time.Sleep(time.Second)
		if err := get(); err != nil {
			return nil, err
		}
	}
	const requests = 500
	before := r.processor()
	for range requests {
		if err := get(); err != nil {
			return nil, err
		}
	}
	took := figures{indexTime: milliseconds(r.processor()-before) / requests, definitionsMemory: r.memory()}
	// By then, the store has dropped the pages that nobody reads.
	time.Sleep(time.Minute)
	took[settledMemory] = r.memory()
	return took, nil
}
