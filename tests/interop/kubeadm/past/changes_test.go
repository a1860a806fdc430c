package past

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// resource is what discovery says about a kind.
type resource struct {
	api, plural  string
	isNamespaced bool
}

// subject is an object that gets drawn updates.
type subject struct {
	kind, path, key string
	// donors are examples of its kind.
	donors []object
	// isFragile says that drawn values would break its relations.
	isFragile bool
}

func text(value any) string { return string(must(json.Marshal(value))) }

func clone(value object) (copied object) {
	must(0, json.Unmarshal([]byte(text(value)), &copied))
	return copied
}

func without(value object, names ...string) object {
	maps.DeleteFunc(value, func(name string, _ any) bool { return slices.Contains(names, name) })
	return value
}

// readExamples returns the objects of a file, without what would make the API server call or refuse anything.
func readExamples(file, round string) (examples []object) {
	for document := range strings.SplitSeq(strings.ReplaceAll(string(must(os.ReadFile(file))), "ROUND", round), "\n---\n") {
		var example object
		must(0, yaml.Unmarshal([]byte(document), &example))
		spec, _ := example["spec"].(object)
		hooks, _ := example["webhooks"].([]any)
		for _, hook := range hooks {
			without(hook.(object), "rules")
		}
		switch example["kind"] {
		case "ValidatingAdmissionPolicyBinding", "MutatingAdmissionPolicyBinding":
			spec["policyName"] = "none"
		case "APIService", "CustomResourceDefinition":
			without(spec, "service", "caBundle", "insecureSkipTLSVerify", "conversion")
		}
		examples = append(examples, without(example, "status"))
	}
	return examples
}

// discover returns the resources that can be listed and updated, by their versions and kinds.
func (c *cluster) discover() map[[2]string]resource {
	apis := map[string]string{"v1": "/api/v1"}
	for _, group := range c.mustCall("GET", "/apis", "")["groups"].([]any) {
		for _, version := range at(group, "versions").([]any) {
			apis[at(version, "groupVersion").(string)] = "/apis/" + at(version, "groupVersion").(string)
		}
	}
	// That version shows the status in annotations.
	delete(apis, "autoscaling/v1")
	found := map[[2]string]resource{}
	for version, api := range apis {
		// A drawn APIService has no resources.
		answer, _ := c.call("GET", api, "")
		listed, _ := answer["resources"].([]any)
		for _, one := range listed {
			if verbs, _ := at(one, "verbs").([]any); slices.Contains(verbs, "list") && slices.Contains(verbs, "update") {
				found[[2]string{version, at(one, "kind").(string)}] = resource{api, at(one, "name").(string), at(one, "namespaced").(bool)}
			}
		}
	}
	return found
}

// createSubject creates an example, in a namespace if it needs one.
func (c *cluster) createSubject(r resource, namespace string, example object, donors []object) (*subject, error) {
	renamed := map[string]string{"replicationcontrollers": "controllers", "endpoints": "services/endpoints", "nodes": "minions",
		"services": "services/specs", "ingresses": "ingress"}
	key, path := r.plural, r.api+"/"+r.plural
	if other, ok := renamed[key]; ok {
		key = other
	} else if key == "customresourcedefinitions" || key == "apiservices" || key == "tabs" {
		key = strings.Split(r.api, "/")[2] + "/" + key
	}
	if r.isNamespaced {
		// These may exist already.
		_, _ = c.call("POST", "/api/v1/namespaces", text(object{"metadata": object{"name": namespace}}))
		_, _ = c.call("POST", "/api/v1/namespaces/"+namespace+"/serviceaccounts", `{"metadata": {"name": "default"}}`)
		key, path = key+"/"+namespace, r.api+"/namespaces/"+namespace+"/"+r.plural
	}
	name := at(example, "metadata.name").(string)
	_, err := c.call("POST", path, text(example))
	return &subject{example["kind"].(string), path + "/" + name, "/registry/" + key + "/" + name, donors, false}, err
}

// createSubjects creates one of the judge's examples for each built-in kind, and the objects of changes.yaml.
func (c *cluster) createSubjects(random *rand.Rand, round string) (subjects []*subject) {
	missing := c.discover()
	for _, file := range must(filepath.Glob("../../judge/examples/*/*.yaml")) {
		examples := readExamples(file, round)
		for _, index := range random.Perm(len(examples)) {
			example := clone(examples[index])
			id := [2]string{fmt.Sprint(example["apiVersion"]), fmt.Sprint(example["kind"])}
			r, ok := missing[id]
			if !ok {
				continue
			}
			name, namespace := round+"-"+r.plural, round+"-"+r.plural
			switch spec, _ := example["spec"].(object); id[1] {
			case "APIService":
				spec["group"] = round + ".served.example.com"
				name = fmt.Sprint(spec["version"], ".", spec["group"])
			case "CustomResourceDefinition":
				spec["group"] = round + ".drawn.example.com"
				name = fmt.Sprint(at(spec, "names.plural"), ".", spec["group"])
			case "IPAddress":
				name = fmt.Sprintf("198.18.%d.%d", random.IntN(256), random.IntN(256))
			case "Namespace":
				name = round + "-drawn"
			case "Event":
				namespace = "default"
			}
			example["metadata"] = object{"name": name, "labels": at(example, "metadata.labels"), "annotations": at(example, "metadata.annotations")}
			// Some examples need other objects, or feature gates.
			if s, err := c.createSubject(r, namespace, example, examples); err == nil {
				subjects = append(subjects, s)
				// One version of a kind is enough.
				maps.DeleteFunc(missing, func(other [2]string, _ resource) bool { return other[1] == id[1] })
			}
		}
	}
	maps.DeleteFunc(missing, func(id [2]string, _ resource) bool { return strings.Contains(id[0], ".example.com/") })
	if len(missing) > 0 {
		c.t.Errorf("no example could be created of %v", missing)
	}
	related := readExamples("changes.yaml", round)
	for _, example := range related {
		version, ok := example["apiVersion"].(string)
		if !ok {
			continue
		}
		donors := slices.DeleteFunc(slices.Clone(related), func(other object) bool { return other["kind"] != example["kind"] || other["apiVersion"] != nil })
		c.eventually("a related object", func() error {
			r, ok := c.discover()[[2]string{version, example["kind"].(string)}]
			if !ok {
				return errors.New("it is not served")
			}
			s, err := c.createSubject(r, round, example, donors)
			if s.isFragile = len(donors) > 0; err == nil {
				subjects = append(subjects, s)
			}
			return err
		})
	}
	return subjects
}

// edit is a field of an object, and another value for it.
type edit struct {
	holder object
	name   string
	value  any
}

// edits returns the fields of a tree to which a donor would give other values.
func edits(tree, donor object) (found []edit) {
	for _, name := range slices.Sorted(maps.Keys(donor)) {
		inner, isMap := tree[name].(object)
		if lent, ok := donor[name].(object); ok && isMap {
			found = append(found, edits(inner, lent)...)
		} else if !reflect.DeepEqual(tree[name], donor[name]) {
			found = append(found, edit{tree, name, donor[name]})
		}
	}
	return found
}

// vary returns a copy of a tree with other numbers and switches, shorter lists, and no strings.
func vary(random *rand.Rand, value any) any {
	switch value := value.(type) {
	case object:
		varied := object{}
		for _, name := range slices.Sorted(maps.Keys(value)) {
			varied[name] = vary(random, value[name])
		}
		return varied
	case []any:
		return value[:random.IntN(len(value)+1)]
	case float64:
		return max(0, value+float64(random.IntN(5)-2))
	case bool:
		return !value
	}
	return nil
}

// update draws changes of an object, and returns whether the API server has accepted one.
func (c *cluster) update(random *rand.Rand, s *subject) bool {
	for range 6 {
		live, err := c.call("GET", s.path, "")
		if err != nil {
			return false
		}
		donor := object{}
		if len(s.donors) > 0 && random.IntN(2) == 0 {
			donor = clone(s.donors[random.IntN(len(s.donors))])
		} else if !s.isFragile {
			donor = vary(random, without(clone(live), "metadata", "status")).(object)
		}
		candidates := edits(live, without(donor, "apiVersion", "kind", "metadata"))
		if len(candidates) == 0 || random.IntN(10) == 0 {
			mark := []string{"labels", "annotations"}[random.IntN(2)]
			candidates = edits(live, object{"metadata": object{mark: object{"drawn": fmt.Sprint(random.Uint32())}}})
		}
		chosen := candidates[random.IntN(len(candidates))]
		chosen.holder[chosen.name] = chosen.value
		if _, err := c.call("PUT", s.path, text(live)); err == nil {
			return true
		}
	}
	return false
}

// withContent returns an object with what users had written into another version of it.
func withContent(live, earlier object) object {
	mixed, metadata := clone(earlier), clone(live)["metadata"].(object)
	for _, name := range []string{"labels", "annotations"} {
		marks, _ := at(mixed, "metadata."+name).(object)
		// Controllers count rollouts in these.
		metadata[name] = without(marks, "deployment.kubernetes.io/revision", "deprecated.daemonset.template.generation")
		if len(marks) == 0 {
			delete(metadata, name)
		}
	}
	mixed["metadata"], mixed["status"] = metadata, live["status"]
	return mixed
}

// census lists every resource, and returns the objects that no controller replaces, by their UIDs. A released volume whose
// policy is not Retain counts as deleted, since its provisioner would do that.
func (c *cluster) census() (all map[string]string, failures error) {
	all = map[string]string{}
	for id, r := range c.discover() {
		listed, err := c.call("GET", r.api+"/"+r.plural+"?timeout=20s", "")
		if err != nil {
			failures = errors.Join(failures, fmt.Errorf("%s cannot be listed: %.600s", id[1], err.Error()))
			continue
		}
		for _, item := range listed["items"].([]any) {
			isDoomed := at(item, "spec.claimRef") != nil && at(item, "spec.persistentVolumeReclaimPolicy") != "Retain" &&
				(at(item, "status.phase") == "Released" || at(item, "status.phase") == "Failed")
			isReplaced := at(item, "metadata.ownerReferences") != nil && id[1] != "PersistentVolumeClaim" || id[1] == "Event" ||
				id[1] == "Endpoints" && strings.Contains(text(at(item, "metadata.labels")), "managed-by")
			if !isDoomed && !isReplaced && at(item, "metadata.deletionTimestamp") == nil {
				all[at(item, "metadata.uid").(string)] = fmt.Sprint(id[1], " ", at(item, "metadata.name"))
			}
		}
	}
	return all, failures
}

// settledCensus waits until the controllers have done what they would. A CRD that was written cannot be listed for a moment.
func (c *cluster) settledCensus(probe string) (all map[string]string, err error) {
	c.collects(probe)
	same, failures := 0, 0
	c.eventually("a quiet cluster", func() error {
		before := all
		if all, err = c.census(); err != nil {
			same, failures = 0, failures+1
		} else if same++; !maps.Equal(all, before) {
			same = 0
		}
		if same < 2 && failures < 10 {
			return errors.Join(errors.New("it still changes"), err)
		}
		return nil
	})
	return all, err
}

// undoTo takes some subjects back to a revision with one command. It returns how many were changed back.
func (c *cluster) undoTo(selection, revision string, subjects []*subject) (written int) {
	earlier, refusals := map[*subject]object{}, map[*subject]error{}
	for _, s := range subjects {
		past, _ := c.call("GET", filepath.Dir(s.path)+"?resourceVersionMatch=Exact&resourceVersion="+revision+"&fieldSelector=metadata.name="+filepath.Base(s.path), "")
		live, _ := c.call("GET", s.path, "")
		if items, _ := past["items"].([]any); live != nil && len(items) == 1 {
			earlier[s] = items[0].(object)
			earlier[s]["kind"], earlier[s]["apiVersion"] = live["kind"], live["apiVersion"]
			// A conflict with a controller says nothing about the update.
			if _, err := c.call("PUT", s.path+"?dryRun=All", text(withContent(live, earlier[s]))); err != nil && !strings.Contains(err.Error(), "409 Conflict") {
				refusals[s] = err
			}
		}
	}
	done := c.run("mainstay", "undo", selection, "--revision="+revision, "--only=changed", "--encryption-provider-config=encryption.yaml",
		"--yes", "-o", "jsonl", "--timeout="+timeout.String())
	// Some examples are deleted by their controllers.
	if code := done.state.ExitCode(); code != 0 && code != 4 && len(earlier) > 0 {
		c.t.Errorf("undo %s: %v", selection, done)
	}
	changedBack := map[any]bool{}
	for line := range strings.Lines(done.stdout) {
		var row object
		must(0, json.Unmarshal([]byte(line), &row))
		changedBack[row["key"]] = row["outcome"] == "written"
	}
	for s, before := range earlier {
		if changedBack[s.key] {
			written++
			if refusals[s] != nil {
				c.t.Errorf("%s: undo has made an update that the API server refuses: %.600s", s.kind, refusals[s].Error())
			}
		}
		// These record what runs, and the manual says that they stay.
		isRecord := slices.Contains([]string{"Lease", "Event", "VolumeAttachment"}, s.kind) || at(before, "spec.parentRef.resource") == "services"
		if live, _ := c.call("GET", s.path, ""); live != nil && (changedBack[s.key] || done.err == nil && !isRecord) {
			if err := firstDifference(text(withContent(live, live)), text(withContent(live, before))); err != nil {
				c.t.Errorf("%s: undo says that %s is as before: %v", s.kind, s.key, err)
			}
		}
	}
	return written
}

// TestUndoChanges makes drawn updates of every built-in kind and of a custom one, under the stock API server and controller
// manager, in each of UNDO_CHANGES rounds. It takes each object back to a drawn moment, and the whole cluster to an early one. Every
// resource can then be listed, the API server would have accepted each update, and no live object is lost.
func TestUndoChanges(t *testing.T) {
	const updates = 8
	seed := number("UNDO_SEED", 1)
	c := startStore(t)
	c.startAPI("kube-apiserver", "--etcd-compaction-interval=0")
	// The others act when time passes, or need nodes.
	c.start("kube-controller-manager", "--kubeconfig=config", "--leader-elect=false", "--secure-port=0", "--kube-api-qps=500", "--kube-api-burst=1000",
		"--service-account-private-key-file=accounts.key", "--controllers=*,-pod-garbage-collector-controller,-node-lifecycle-controller,"+
			"-taint-eviction-controller,-cronjob-controller,-ttl-after-finished-controller,-certificatesigningrequest-cleaner-controller,"+
			"-persistentvolume-attach-detach-controller")
	c.collects("started")
	for index := range number("UNDO_CHANGES", 2) {
		random, round := rand.New(rand.NewPCG(uint64(seed), uint64(index))), fmt.Sprint("r", index)
		subjects := c.createSubjects(random, round)
		var moments []string
		written, accepted := 0, 0
		for range updates {
			moments = append(moments, strings.TrimSpace(c.must("mainstay", "put", "mark", "", "-o", "name")))
			for _, s := range subjects {
				if c.update(random, s) {
					accepted++
				}
			}
		}
		// That releases its volume.
		c.mustCall("DELETE", "/api/v1/namespaces/"+round+"/persistentvolumeclaims/data", "")
		before := must(c.settledCensus(round + "-before"))
		for _, s := range subjects {
			written += c.undoTo(s.key, moments[min(random.IntN(updates), random.IntN(updates))], []*subject{s})
		}
		written += c.undoTo("--prefix=/registry/", moments[random.IntN(2)], subjects)
		after, err := c.settledCensus(round + "-after")
		for uid, name := range before {
			if after[uid] == "" {
				t.Errorf("%s is lost", name)
			}
		}
		t.Logf("seed %d, %s: %d objects, %d updates, %d changed back", seed, round, len(subjects), accepted, written)
		if err != nil || written == 0 {
			t.Fatal("a list fails, or nothing was changed back: ", err)
		}
	}
}
