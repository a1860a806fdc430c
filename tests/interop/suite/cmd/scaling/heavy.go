package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"
)

const (
	maps = "/api/v1/namespaces/default/configmaps"
	// atOnce is the number of heavy requests that are sent together.
	atOnce = 4
	// anySpec is the schema of a spec with any fields.
	anySpec = `{"type":"object","x-kubernetes-preserve-unknown-fields":true}`
)

// define creates a custom resource, and returns its path.
func (s *server) define(kind, spec string) (string, error) {
	plural := strings.ToLower(kind) + "s"
	err := s.do("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", fmt.Sprintf(
		`{"metadata":{"name":"%s.scaling.example"},"spec":{"group":"scaling.example","scope":"Cluster","names":{"plural":%q,"kind":%q},`+
			`"versions":[{"name":"v1","served":true,"storage":true,"schema":{"openAPIV3Schema":{"type":"object","properties":{"spec":%s}}}}]}}`,
		plural, plural, kind, spec))
	path := "/apis/scaling.example/v1/" + plural
	if err == nil {
		err = s.await(path, `"items"`)
	}
	return path, err
}

func custom(kind, name, items string) string {
	return fmt.Sprintf(`{"apiVersion":"scaling.example/v1","kind":%q,"metadata":{"name":%q},"spec":{"items":[%s]}}`, kind, name, items)
}

func tinyMaps() string { return repeat(scaled(180_000), func(int) string { return `{"a":1}` }) }

// memory compares the memory that a list needs with the size of its reply.
func memory(s *server) error {
	entries := repeat(scaled(1000), func(n int) string { return fmt.Sprintf(`{"name":"entry-%d","value":"v"}`, n) })
	many, err := s.define("Sheet", `{"type":"object","properties":{"items":{"type":"array","items":`+
		`{"type":"object","properties":{"name":{"type":"string"},"value":{"type":"string","default":"v"}}}}}}`)
	if err != nil {
		return err
	}
	large, err := s.define("Heap", anySpec)
	if err != nil {
		return err
	}
	err = errors.Join(
		fill(0, 200, func(n int) error { return s.do("POST", many, custom("Sheet", fmt.Sprint("s-", n), entries)) }),
		fill(0, scaled(10_000), func(n int) error { return s.do("POST", pods, pod(fmt.Sprint("web-", n), n)) }))
	for n := 0; n < 9 && err == nil; n++ {
		err = s.do("POST", large, custom("Heap", fmt.Sprint("h-", n), tinyMaps()))
	}
	if err != nil {
		return err
	}
	for _, list := range []struct{ name, path, accept string }{
		{"200 custom objects with many entries", many, inJSON}, {"9 custom objects of tiny maps", large, inJSON},
		{"pods in JSON", pods, inJSON}, {"pods as a table", pods, asTable},
	} {
		// A new process has no freed memory that a list could reuse unnoticed.
		if err := s.restart(); err != nil {
			return err
		}
		s.settle()
		var size int64
		growth, err := s.growth(func() (err error) {
			size, err = s.send(request{method: "GET", path: list.path, accept: list.accept}, io.Discard)
			return err
		})
		if err != nil {
			return err
		}
		row("memory for a list of "+list.name, fmt.Sprintf("%.1f MB for a reply of %.1f MB", float64(growth)/1e6, float64(size)/1e6),
			fmt.Sprintf("≤ %d times", factorMax), growth <= factorMax*size)
	}
	return nil
}

// livez sends the heaviest requests that the limits allow.
func livez(s *server) error {
	s.audits = true
	if err := s.restart(); err != nil {
		return err
	}
	ledgers, err := s.define("Ledger", anySpec)
	if err != nil {
		return err
	}
	heaps, err := s.define("Heap", anySpec)
	if err != nil {
		return err
	}
	rules, err := s.define("Rule", `{"type":"object","properties":{"items":{"type":"array","maxItems":350,"items":{"type":"integer"}}},`+
		`"x-kubernetes-validations":[`+repeat(8, func(n int) string {
		return fmt.Sprintf(`{"rule":"self.items.all(a, self.items.all(b, a + b >= -%d))"}`, n+1)
	})+`]}`)
	if err != nil {
		return err
	}
	numbers := func(count int) string { return repeat(scaled(count), func(n int) string { return fmt.Sprint(n) }) }
	variables := repeat(scaled(4000), func(n int) string { return fmt.Sprintf(`{"name":"V%d"}`, n) })
	crowded := `{"metadata":{"name":"crowded"},"spec":{"containers":[{"name":"c","image":"i","env":[` + variables + `]}]}}`
	err = errors.Join(s.do("POST", heaps, custom("Heap", "maps", tinyMaps())), s.do("POST", heaps, custom("Heap", "numbers", numbers(150_000))),
		s.do("POST", pods, crowded), s.bindToManyRules("buried"))
	if err != nil {
		return err
	}
	volumes := `{"metadata":{"name":"volumes"},"spec":{"volumes":[` + repeat(scaled(20_000), func(n int) string { return fmt.Sprintf(`{"name":"v%d"}`, n) }) +
		`],"containers":[{"name":"c","image":"i","volumeMounts":[` +
		repeat(scaled(20_000), func(n int) string { return fmt.Sprintf(`{"name":"v%d","mountPath":"/%d"}`, n, n) }) + `]}]}}`
	keys := `{"apiVersion":"v1","kind":"ConfigMap","metadata":{"name":"keys"},"data":{` +
		repeat(scaled(50_000), func(n int) string { return fmt.Sprintf(`"k%d":""`, n) }) + `}}`
	aliases := "apiVersion: scaling.example/v1\nkind: Heap\nmetadata: {name: aliases}\nspec:\n  a: &a [" + numbers(900) + "]\n  b: [" +
		repeat(50, func(int) string { return "*a" }) + "]\n"
	const dry = "?dryRun=All&fieldManager=scaling"
	for _, heavy := range []struct {
		name string
		code int
		request
	}{
		{"a create of tiny maps", 201, request{method: "POST", path: heaps + dry, body: custom("Heap", "new", tinyMaps())}},
		{"a get of them", 200, request{method: "GET", path: heaps + "/maps"}},
		{"a small patch of them", 200, request{method: "PATCH merge-patch+json", path: heaps + "/maps" + dry, body: `{"spec":{"b":1}}`}},
		{"a watch of them as a table", 200, request{method: "GET", path: heaps + "?watch=true&timeoutSeconds=1", accept: asTable}},
		{"a JSON patch that shifts a long list", 200, request{method: "PATCH json-patch+json", path: heaps + "/numbers" + dry,
			body: "[" + repeat(300, func(int) string { return `{"op":"add","path":"/spec/items/0","value":1}` }) + "]"}},
		{"a strategic patch of a long list", 200, request{method: "PATCH strategic-merge-patch+json", path: pods + "/crowded" + dry, body: crowded}},
		{"a pod with many volumes", 201, request{method: "POST", path: pods + dry, body: volumes}},
		{"an apply of many keys", 201, request{method: "PATCH apply-patch+yaml", path: maps + "/keys" + dry, body: keys}},
		{"YAML with aliases", 201, request{method: "POST yaml", path: heaps + dry, body: aliases}},
		{"costly rules in CEL", 201, request{method: "POST", path: rules + dry, body: custom("Rule", "costly", numbers(300))}},
		{"a create of tiny maps that is audited", 201, request{method: "POST", path: ledgers + dry, body: custom("Ledger", "new", tinyMaps())}},
		{"a user with very many rules", 403, request{method: "GET", path: maps, user: "buried"}},
		{"the OpenAPI document", 200, request{method: "GET", path: "/openapi/v2"}},
	} {
		if err := s.disturb(heavy.name, atOnce, heavy.code, heavy.request); err != nil {
			return err
		}
	}
	return nil
}

// bindToManyRules binds a user to a large role many times. The role covers no existing resource.
func (s *server) bindToManyRules(user string) error {
	resources := repeat(scaled(50_000), func(n int) string { return fmt.Sprintf(`"r%09d"`, n) })
	err := s.do("POST", rbac+"clusterroles", `{"metadata":{"name":"long"},"rules":[{"apiGroups":[""],"verbs":["list"],"resources":[`+resources+`]}]}`)
	return errors.Join(err, fill(0, scaled(500), func(n int) error {
		return s.do("POST", rbac+"clusterrolebindings", fmt.Sprintf(
			`{"metadata":{"name":"long-%d"},"roleRef":{"kind":"ClusterRole","name":"long"},"subjects":[{"kind":"User","name":%q}]}`, n, user))
	}))
}

// disturb sends a request several times at once, and shows the longest wait for /livez during that
// time.
func (s *server) disturb(name string, count, code int, r request) error {
	ask := func(client *http.Client, r request, code int) error {
		answer, err := s.open(client, r)
		if err != nil {
			return err
		}
		defer answer.Body.Close()
		if answer.StatusCode != code {
			text, _ := io.ReadAll(io.LimitReader(answer.Body, 500))
			return fmt.Errorf("%s: %s: %s: %s", name, r.path, answer.Status, text)
		}
		_, err = io.Copy(io.Discard, answer.Body)
		return err
	}
	probe, health := newClient(), request{method: "GET", path: "/livez"}
	defer probe.CloseIdleConnections()
	if err := ask(probe, health, http.StatusOK); err != nil {
		return err
	}
	var all sync.WaitGroup
	failures, done, begun := make([]error, count), make(chan struct{}), time.Now()
	for n := range count {
		all.Go(func() { failures[n] = ask(s.client, r, code) })
	}
	go func() { all.Wait(); close(done) }()
	var longest time.Duration
	for {
		asked := time.Now()
		if err := ask(probe, health, http.StatusOK); err != nil {
			return err
		}
		longest = max(longest, time.Since(asked))
		select {
		case <-time.After(2 * time.Millisecond):
		case <-done:
			if err := errors.Join(failures...); err != nil {
				return err
			}
			measured := fmt.Sprintf("%d ms, while %d took %d ms", longest.Milliseconds(), count, time.Since(begun).Milliseconds())
			row("/livez beside "+name, measured, fmt.Sprintf("≤ %d ms", livezMax.Milliseconds()), longest <= livezMax)
			return nil
		}
	}
}
