package recording

import (
	"path/filepath"
	"slices"
	"testing"

	"mainstay.dev/tests/interop/judge/cases"
	"mainstay.dev/tests/interop/judge/tree"
	"mainstay.dev/tests/interop/judge/verdicts"
)

func TestUnlistedAndGoneDifferencesAreFound(t *testing.T) {
	request := cases.Request{Method: "PUT", Path: "/a", From: "/a", Edits: []tree.Edit{{Path: tree.Path{"list", 0}, Value: tree.Literal("1.0")}}}
	suite := &cases.Suite{Cases: []*cases.Case{{Kind: "v1/Pod", Requests: []cases.Request{request}}}}
	directory := t.TempDir()
	recordedFile, knownFile := filepath.Join(directory, "recorded"), filepath.Join(directory, "known")
	var saved Recording
	saved.Add(suite, [][]verdicts.Verdict{{{Code: 200}}})
	text := verdicts.Difference{Aspect: verdicts.Text, Suite: suite, Case: suite.Cases[0]}
	for _, err := range []error{saved.Save(recordedFile), SaveKnown(knownFile, []verdicts.Difference{text}, nil)} {
		if err != nil {
			t.Fatal(err)
		}
	}
	loaded, errRecorded := Load(recordedFile)
	known, errKnown := LoadKnown(knownFile)
	if errRecorded != nil || errKnown != nil {
		t.Fatal(errRecorded, errKnown)
	}
	// A case keeps its ID in the file.
	text.Suite, text.Case = loaded.Suites[0].Suite, loaded.Suites[0].Cases[0]
	if unlisted, gone := Unexpected(known, []verdicts.Difference{text}); unlisted != nil || gone != nil {
		t.Errorf("a known difference is unexpected: %v %v", unlisted, gone)
	}
	fields := text
	fields.Aspect = verdicts.Fields
	if unlisted, gone := Unexpected(known, []verdicts.Difference{fields}); len(unlisted) != 1 || !slices.Equal(gone, []string{Key(text)}) {
		t.Errorf("unlisted: %v, gone: %v", unlisted, gone)
	}
}
