package main

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"mainstay.dev/tests/interop/judge/cases"
	"mainstay.dev/tests/interop/judge/openapi"
	"mainstay.dev/tests/interop/judge/protobuf"
	"mainstay.dev/tests/interop/judge/recording"
	"mainstay.dev/tests/interop/judge/servers"
	"mainstay.dev/tests/interop/judge/tables"
	"mainstay.dev/tests/interop/judge/tree"
	"mainstay.dev/tests/interop/judge/verdicts"
)

func must[T any](value T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return value
	}
}

func loadTables(t *testing.T) *tables.Tables { return must(tables.Load(must(repository())(t)))(t) }

func start(t *testing.T, known *tables.Tables) *servers.Server {
	t.Helper()
	binary := os.Getenv("MAINSTAY_BIN")
	if binary == "" {
		t.Fatal("MAINSTAY_BIN must name Mainstay's binary")
	}
	server := must(servers.Start(binary, "", &protobuf.Codec{Tables: known}, servers.Isolated))(t)
	t.Cleanup(server.Stop)
	return server
}

// TestReplay compares our verdicts with the real server's recorded verdicts.
func TestReplay(t *testing.T) {
	recorded, known := must(recording.Load(recordedFile))(t), must(recording.LoadKnown(knownFile))(t)
	reasons := must(verdicts.LoadReasons(reasonsFile))(t)
	for key, name := range known {
		if name != verdicts.Open && !slices.ContainsFunc(reasons, func(r verdicts.Reason) bool { return r.Name == name }) {
			t.Errorf("%s: %s has no reason %q", key, reasonsFile, name)
		}
	}
	replay := func() ([]verdicts.Difference, []string) {
		server := start(t, loadTables(t))
		if err := server.Prepare(recorded.Fixtures); err != nil {
			t.Fatal(err)
		}
		report, err := recorded.Replay(server, 3)
		if err != nil {
			t.Fatalf("%v\n%s", err, server.Log())
		}
		if total := report.Total(); total.Blocked > 0 || total.Cases < 1000 {
			t.Errorf("%d cases ran, and %d did not because we refuse their setup", total.Cases, total.Blocked)
		}
		return recording.Unexpected(known, report.Differences)
	}
	unlisted, gone := replay()
	// Timestamps have a resolution of one second, so whether a write changes an object can depend on
	// timing. A difference between stored objects counts only if it is the same in three runs; other
	// differences count immediately.
	isOfObject := func(key string) bool { return strings.HasSuffix(key, "/"+verdicts.Object) }
	for range 2 {
		if !slices.ContainsFunc(gone, isOfObject) &&
			!slices.ContainsFunc(unlisted, func(d verdicts.Difference) bool { return isOfObject(recording.Key(d)) }) {
			break
		}
		t.Logf("%d unlisted differences and %v gone: running again", len(unlisted), gone)
		again, goneAgain := replay()
		gone = slices.DeleteFunc(gone, func(key string) bool { return isOfObject(key) && !slices.Contains(goneAgain, key) })
		unlisted = slices.DeleteFunc(unlisted, func(d verdicts.Difference) bool {
			key := recording.Key(d)
			return isOfObject(key) && !slices.ContainsFunc(again, func(other verdicts.Difference) bool { return recording.Key(other) == key })
		})
	}
	for _, d := range unlisted[:min(len(unlisted), 20)] {
		var text strings.Builder
		d.Write(&text, 3000)
		t.Errorf("%s is not in %s:\n%s", recording.Key(d), knownFile, &text)
	}
	if len(unlisted) > 20 {
		t.Errorf("and %d more", len(unlisted)-20)
	}
	if len(gone) > 0 {
		t.Errorf("these differences are gone; remove them from %s: %s", knownFile, strings.Join(gone, " "))
	}
}

// TestOpenAPI compares our documents with the recorded digests of the real server's documents.
func TestOpenAPI(t *testing.T) {
	recorded, known := must(recording.Load(recordedFile))(t), loadTables(t)
	parts := must(openapi.Read(start(t, known), known))(t)
	if len(recorded.OpenAPI) < 1000 {
		t.Fatalf("only %d parts are recorded", len(recorded.OpenAPI))
	}
	count := 0
	for _, name := range tree.Keys(recorded.OpenAPI) {
		if recording.Digest(parts[name]) != recorded.OpenAPI[name] {
			if count++; count <= 10 {
				t.Errorf("%s differs from the real server's: %.1000s", name, tree.Text(parts[name]))
			}
		}
	}
	if count > 10 || len(parts) != len(recorded.OpenAPI) {
		t.Errorf("%d parts differ; we have %d, and the real server has %d", count, len(parts), len(recorded.OpenAPI))
	}
}

// TestEveryKindHasExamples fails when a new kind is served that the judge would not reach.
func TestEveryKindHasExamples(t *testing.T) {
	corpus := must(cases.Load(loadTables(t), "examples"))(t)
	if missing := corpus.Missing(corpus.Kinds()); len(missing) > 0 {
		t.Errorf("kinds without an example: %s", strings.Join(missing, " "))
	}
}

func TestTheSeedDecidesTheCases(t *testing.T) {
	corpus, all := must(cases.Load(loadTables(t), "examples"))(t), regexp.MustCompile("")
	generate := func(seed uint64) string {
		return cases.Digest(corpus.Generate(cases.Selection{Kinds: []string{"v1/Service", cases.CustomKind}, Seed: seed, Count: 300,
			Phase: all, Field: all, Mistake: all, Encodes: func(any) bool { return true }}))
	}
	if first := generate(1); generate(1) != first || generate(2) == first {
		t.Error("the cases do not depend on the seed alone")
	}
}
