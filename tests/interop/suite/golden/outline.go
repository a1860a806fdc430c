package golden

import (
	"regexp"
	"strings"
)

var (
	aFlag    = regexp.MustCompile(`^ +(-\w, )?--[\w-]+( \w+)?`)
	aDefault = regexp.MustCompile(` \(default .*\)$`)
)

// WithoutDescriptions reduces a help page to its outline, and returns any other text unchanged.
func WithoutDescriptions(text string) string {
	if strings.Contains(text, "Usage:\n") || strings.HasPrefix(text, "The following options") {
		return outline(text)
	}
	return text
}

// outline returns the parts of a help page on which scripts and users rely: its sections, the names of
// commands, flags with their types and defaults, and the usage lines. It omits the descriptions,
// because ours are worded differently.
func outline(page string) string {
	var out strings.Builder
	keep := func(line string) { out.WriteString(line + "\n") }
	section := ""
	// The text before the usage is a description or an error.
	started := !strings.Contains(page, "Usage:\n")
	for _, line := range strings.Split(page, "\n") {
		indented := strings.HasPrefix(line, " ") || strings.HasPrefix(line, "\t")
		switch {
		case strings.HasPrefix(line, "Error: ") || strings.HasPrefix(line, "Unknown help topic"):
			keep(line)
		case line == "Usage:":
			started, section = true, line
			keep(line)
		case !started:
		case line == "" && section == "Examples:":
		case !indented:
			if line != "" {
				section = line
			}
			keep(line)
		case section == "Usage:" || strings.HasPrefix(section, "Did you mean"):
			keep(line)
		case section == "Examples:":
		case aFlag.MatchString(line):
			keep(aFlag.FindString(line) + aDefault.FindString(line))
		default:
			keep("  " + strings.Fields(line)[0])
		}
	}
	return out.String()
}
