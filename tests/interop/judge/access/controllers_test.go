package access

// What the server's own controllers and its columns show, beside kube-apiserver with the real controller manager.

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	hold = "example.com/hold"
	// quiet is how long the real controllers must have changed nothing before their work counts as done.
	quiet = 8 * time.Second
	// undecided is recorded for a graph whose end depends on chance.
	undecided = "undecided"
)

// A graph has config maps that own each other, and the deletion of the first.
type graph struct {
	Finalizers []list
	// For each object: its owners, and whether it blocks their deletion.
	Owners []map[int]bool
	Policy string
}

func graphOf(d dice) graph {
	g := graph{Policy: d.word("", "Background", "Foreground", "Foreground", "Foreground", "Orphan")}
	count := 2 + d.IntN(4)
	for index := range count {
		owners := map[int]bool{}
		if index > 0 {
			owners[d.IntN(index)] = !d.oneIn(4)
		}
		if other := d.IntN(count); d.oneIn(3) && other != index {
			owners[other] = !d.oneIn(4)
		}
		g.Owners = append(g.Owners, owners)
		g.Finalizers = append(g.Finalizers, pick(d, nil, nil, nil, nil, list{hold}, list{"orphan"}, list{"foregroundDeletion"}))
	}
	return g
}

// dependsOnOrder reports whether the end may depend on which object a collector examines first. That takes an object that
// stays or orphans, and two ways to reach it: by two owners, or by an owner that may or may not still wait.
func (g graph) dependsOnOrder() bool {
	finalizers := text(g.Finalizers)
	isTree, allBlock := len(g.Owners[0]) == 0, true
	for _, owners := range g.Owners {
		isTree = isTree && len(owners) <= 1
		allBlock = allBlock && !slices.Contains(slices.Collect(maps.Values(owners)), false)
	}
	waits := g.Policy == "Foreground" || strings.Contains(finalizers, "foreground")
	return (strings.Contains(finalizers, hold) || strings.Contains(finalizers, "orphan")) && (!isTree || waits && !allBlock)
}

func (g graph) create(s *server, name string) {
	path := func(index int) string { return core("default", fmt.Sprint("configmaps/", name, "-", index)) }
	for index, finalizers := range g.Finalizers {
		metadata := object{"name": fmt.Sprint(name, "-", index), "finalizers": finalizers, "labels": object{"graph": name}}
		s.send(name, post(core("default", "configmaps"), object{"metadata": metadata}).until("201"))
	}
	for index, owners := range g.Owners {
		var references list
		for _, owner := range slices.Sorted(maps.Keys(owners)) {
			references = append(references, object{
				"apiVersion": "v1", "kind": "ConfigMap", "name": fmt.Sprint(name, "-", owner), "blockOwnerDeletion": owners[owner],
				"uid": at(s.send(name, get(path(owner))).response, "metadata.uid"),
			})
		}
		s.send(name, patch(path(index), object{"metadata": object{"ownerReferences": references}}).until("200"))
	}
}

func (g graph) delete(s *server, name string) {
	deletion := remove(core("default", "configmaps/"+name+"-0"))
	if g.Policy != "" {
		deletion.Path += "?propagationPolicy=" + g.Policy
	}
	s.send(name, deletion)
}

// leftOfGraphs describes the remaining objects of each graph.
func (s *server) leftOfGraphs() map[string]string {
	left := map[string]string{}
	items, _ := s.send("left", get(core("default", "configmaps?labelSelector=graph"))).response["items"].(list)
	for _, item := range items {
		name := at(item, "metadata.labels.graph").(string)
		left[name] += strings.ReplaceAll(text(list{
			at(item, "metadata.name"), at(item, "metadata.deletionTimestamp") != nil, at(item, "metadata.finalizers"),
			at(item, "metadata.ownerReferences.name"), at(item, "metadata.ownerReferences.blockOwnerDeletion"),
		}), name+"-", "")
	}
	return left
}

// runGraphs creates each graph under several names, and deletes them once the collector knows them all.
func (s *server) runGraphs(graphs []graph, copies ...string) {
	each := func(act func(graph, *server, string)) {
		for _, prefix := range copies {
			inParallel(len(graphs), func(index int) { act(graphs[index], s, fmt.Sprint(prefix, index)) })
		}
	}
	each(graph.create)
	last := graph{Finalizers: []list{nil, nil}, Owners: []map[int]bool{nil, {0: false}}}
	last.create(s, "last")
	last.delete(s, "last")
	s.send("last", get(core("default", "configmaps/last-1")).until("404"))
	each(graph.delete)
}

func graphsOf(r recording) (graphs []graph) {
	for index := range 20 * r.Size {
		graphs = append(graphs, graphOf(diceFor(r.Seed, fmt.Sprint("graph", index))))
	}
	return graphs
}

func (s *server) recordGraphs(graphs []graph) (records []record) {
	copies := []string{"a", "b", "c", "d"}
	s.runGraphs(graphs, copies...)
	var left map[string]string
	for since := time.Now(); time.Since(since) < quiet; time.Sleep(time.Second) {
		if now := s.leftOfGraphs(); !maps.Equal(now, left) {
			left, since = now, time.Now()
		}
	}
	for index, g := range graphs {
		end := left[fmt.Sprint("a", index)]
		if slices.ContainsFunc(copies, func(prefix string) bool { return left[fmt.Sprint(prefix, index)] != end }) {
			end = undecided
		}
		records = append(records, recordOf(fmt.Sprint("a", index), g, verdict{Result: end}))
	}
	return records
}

// replayGraphs waits until all graphs have ended as recorded, or for the timeout.
func (s *server) replayGraphs(graphs []graph, real recording) (records []record) {
	s.runGraphs(graphs, "a")
	for deadline := time.Now().Add(waitTimeout); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
		left, isEqual := s.leftOfGraphs(), true
		records = nil
		for index, g := range graphs {
			if name := fmt.Sprint("a", index); real.records[name].Result != undecided && !g.dependsOnOrder() {
				records = append(records, recordOf(name, g, verdict{Result: left[name]}))
				isEqual = isEqual && left[name] == real.records[name].Result
			}
		}
		if isEqual {
			break
		}
	}
	return records
}

func stuckNamespaces() family {
	conditions := func(name, until string) step {
		return get("/api/v1/namespaces/"+name).until(until).keep("status.conditions.type", "status.conditions.status", "status.conditions.reason", "status.conditions.message")
	}
	held := func(name string, finalizers ...any) object {
		return object{"metadata": object{"name": name, "finalizers": finalizers}}
	}
	return family{name: "namespaces", scenarios: scenarios(0, "namespaces", 1, func(_ dice, name string) [][]step {
		return [][]step{append(namespace(name, nil),
			post(core(name, "configmaps"), held("a", hold)), post(core(name, "configmaps"), held("b", hold, "example.com/other")),
			post(grouped(rbacGroup+"/v1", name, "roles"), held("r", hold)), post(core(name, "secrets"), held("s")),
			remove("/api/v1/namespaces/"+name),
			conditions(name, "remaining: configmaps. has 2 resource instances, roles.rbac.authorization.k8s.io has 1 resource instances\\\""),
			patch(core(name, "configmaps/b"), object{"metadata": object{"finalizers": nil}}), conditions(name, "hold in 2 resource"),
		)}
	})}
}

// pathOf mostly follows the shape of the object that the columns show.
func pathOf(d dice) string {
	path := d.word(".spec.list", ".spec.list", ".spec.list", ".spec.grid", ".spec.one", ".spec", ".spec['list']", ".spec.one..", ".spec.none")
	number := func() string { return d.word("", "", "0", "1", "2", "3", "-1", "-2", "-4") }
	field := func() string {
		return d.word("name", "name", "size", "size", "share", "on", "tags", "time", "null", `a\.b`, "none")
	}
	for range d.IntN(3) {
		path += d.word(
			"["+number()+"]", "["+number()+":"+number()+"]", "["+number()+":"+number()+":"+number()+"]", "[*]", "["+number()+","+number()+"]",
			"[?(@."+field()+")]", "[?(@."+field()+d.word("==", "==", "!=", "<", " >= ", "=")+d.word("'b'", `"a"`, "2", "1.5", "true", "@.size")+")]",
		)
		if d.oneIn(2) {
			break
		}
	}
	if !d.oneIn(4) {
		path += d.word("."+field(), "."+field(), "['"+field()+"']", "['none','"+field()+"']")
	}
	return strings.Replace(path, "...", "..", 1)
}

func columnFamily(seed uint64, size int) family {
	spec := object{
		"one":  object{"name": "<a&b>", "size": 7, "on": false, "null": nil, "a.b": 1e21},
		"grid": list{list{1, 2}, list{}, list{"x", nil, 2.5}},
		"list": list{
			object{"name": "a", "size": 1, "share": 0.5, "on": true, "tags": list{"x", "y"}, "time": "yesterday"},
			object{"name": "b", "size": 2, "share": 1.5, "null": nil, "time": "", "a.b": "dotted"},
			object{"name": "c", "size": 3, "share": -2.75, "on": false, "tags": list{}, "time": "9999-01-01T00:00:00Z"},
		},
	}
	return family{name: "columns", scenarios: scenarios(seed, "columns", size, func(d dice, name string) [][]step {
		columns := repeat(200, func(index int) any {
			return object{"name": fmt.Sprint("c", index), "jsonPath": pathOf(d), "type": d.word("string", "string", "string", "integer", "number", "boolean", "date")}
		})
		version := object{
			"name": "v1", "served": true, "storage": true, "additionalPrinterColumns": columns,
			"schema": object{"openAPIV3Schema": object{"type": "object", "x-kubernetes-preserve-unknown-fields": true}},
		}
		group := name + ".example.com"
		definition := object{"group": group, "scope": "Cluster", "names": object{"plural": "things", "kind": "Thing"}, "versions": list{version}}
		things := "/apis/" + group + "/v1/things"
		return [][]step{{
			post("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", named("things."+group, object{"spec": definition})),
			post(things, named("t", object{"apiVersion": group + "/v1", "kind": "Thing", "spec": spec})).until("201"),
			get(things).with("Accept", "application/json;as=Table;v=v1;g=meta.k8s.io").keep("rows.cells"),
		}}
	})}
}

// TestControllers is recorded like TestAccess.
func TestControllers(t *testing.T) {
	runFamilies := func(s *server, r recording) []record {
		return append(s.run(stuckNamespaces()), s.run(columnFamily(r.Seed, r.Size))...)
	}
	b, real := prepare(t, "testdata/controllers.jsonl.gz", func(b *bench, t *testing.T, r recording) (string, []record) {
		s, err := b.start(t, true, tokenFile(), nil)
		if err == nil {
			err = s.runControllers("garbage-collector-controller,namespace-controller")
		}
		if err != nil {
			t.Fatal(err)
		}
		records := append(s.recordGraphs(graphsOf(r)), runFamilies(s, r)...)
		version, _ := s.runAll(nil)
		return version, records
	})
	ours, err := b.start(t, false, tokenFile(), nil)
	if err != nil {
		t.Fatal(err)
	}
	compare(t, real, append(ours.replayGraphs(graphsOf(real), real), runFamilies(ours, real)...))
}
