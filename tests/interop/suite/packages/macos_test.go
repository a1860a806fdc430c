package packages

import (
	"debug/macho"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// macOSEnv is the environment variable with the folder that `ports/build macos` has filled.
const macOSEnv = "MAINSTAY_MACOS"

// ofFrameworks matches the symbols of CoreFoundation, Security and SystemConfiguration.
var ofFrameworks = regexp.MustCompile(`^_k?(CF|Sec|SC)[A-Z]`)

// TestMacOSBinaries does what the linker cannot do without Apple's frameworks: it checks that no
// other symbol is missing, such as a function that only Linux has. It does not run the binaries.
func TestMacOSBinaries(t *testing.T) {
	dir := os.Getenv(macOSEnv)
	if dir == "" {
		t.Skip("skipped: " + macOSEnv + " is not set (docs/testing-interop.md)")
	}
	// The high byte of a symbol's description is the number of its library, or this.
	const dynamicLookup = 0xfe
	for target, cpu := range map[string]macho.Cpu{"aarch64-apple-darwin": macho.CpuArm64, "x86_64-apple-darwin": macho.CpuAmd64} {
		t.Run(target, func(t *testing.T) {
			binary, err := macho.Open(filepath.Join(dir, target))
			if err != nil {
				t.Fatal(err)
			}
			defer binary.Close()
			if binary.Cpu != cpu || binary.Type != macho.TypeExec {
				t.Errorf("it has the type %v, for %v", binary.Type, binary.Cpu)
			}
			var found, left []string
			for _, symbol := range binary.Symtab.Syms[binary.Dysymtab.Iundefsym:][:binary.Dysymtab.Nundefsym] {
				if symbol.Desc>>8 == dynamicLookup {
					left = append(left, symbol.Name)
				} else {
					found = append(found, symbol.Name)
				}
			}
			t.Logf("%d symbols are in the C library, %d are left to frameworks", len(found), len(left))
			if !slices.Contains(found, "_kevent") || !slices.Contains(left, "_CFRelease") {
				t.Errorf("the symbols are not told apart: %q and %q", found, left)
			}
			if missing := slices.DeleteFunc(left, ofFrameworks.MatchString); len(missing) > 0 {
				t.Errorf("macOS lacks %q", missing)
			}
		})
	}
}
