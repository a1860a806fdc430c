package access

import (
	"fmt"
	"net/http"
	"regexp"
	"testing"
)

const placementPlugins = "--enable-admission-plugins=AlwaysPullImages,EventRateLimit,ExtendedResourceToleration,PodNodeSelector,PodTolerationRestriction"

// Matches the servers' error messages when they refuse the settings of a plugin.
var pluginRefusal = regexp.MustCompile(`failed to apply admission|--admission-control-config-file`)

func (b *bench) runOptional(t *testing.T, isReal bool, r recording) (version string, records []record) {
	for _, own := range []setup{{
		flags:    []string{"--enable-admission-plugins=EventRateLimit"},
		configs:  map[string]object{admissionFlag: hardenedConfig(r.Size)},
		families: []family{defaultsFamily(r.Seed, r.Size), eventFamily("by-namespace")},
	}, {
		flags:    []string{placementPlugins},
		configs:  map[string]object{admissionFlag: placementConfig()},
		families: []family{placementFamily(r.Seed, r.Size), eventFamily("by-object")},
	}} {
		var made []record
		version, made = b.startSetup(t, isReal, own).runAll(own.families)
		records = append(records, made...)
	}
	for index, file := range wrongAdmissionFiles() {
		found := verdict{Code: http.StatusOK}
		switch s, err := b.start(t, isReal, tokenFile(), map[string]object{admissionFlag: file}, placementPlugins); {
		case err == nil:
			s.Stop()
		case pluginRefusal.MatchString(err.Error()):
			found.Code = http.StatusBadRequest
		default:
			t.Errorf("%s: the start has failed for another reason: %v", text(file), err)
		}
		records = append(records, recordOf(fmt.Sprint("admission-file-", index), file, found))
	}
	return version, records
}

// TestOptional is like TestAccess, for the optional admission plugins and --admission-control-config-file.
func TestOptional(t *testing.T) {
	b, real := prepare(t, "testdata/optional.jsonl.gz", func(b *bench, t *testing.T, r recording) (string, []record) {
		return b.runOptional(t, true, r)
	})
	_, ours := b.runOptional(t, false, real)
	compare(t, real, ours)
}
