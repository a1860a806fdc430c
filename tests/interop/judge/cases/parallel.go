package cases

import (
	"errors"
	"sync"

	"mainstay.dev/tests/interop/judge/tree"
)

// InParallel runs the suites of each resource in order, and several resources at a time. After an
// error, the resource's remaining suites are skipped.
func InParallel(suites []*Suite, workers int, run func(*Suite) error) error {
	byResource := map[string][]*Suite{}
	for _, suite := range suites {
		byResource[suite.Resource] = append(byResource[suite.Resource], suite)
	}
	resources := tree.Keys(byResource)
	failures := make([]error, len(resources))
	slots := make(chan struct{}, workers)
	var group sync.WaitGroup
	for i, resource := range resources {
		slots <- struct{}{}
		group.Go(func() {
			defer func() { <-slots }()
			for _, suite := range byResource[resource] {
				if failures[i] = run(suite); failures[i] != nil {
					return
				}
			}
		})
	}
	group.Wait()
	return errors.Join(failures...)
}
