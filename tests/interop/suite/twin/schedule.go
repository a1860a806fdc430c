package twin

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Syntax describes the text of a schedule.
const Syntax = `A schedule is a number of members, optionally the word tls, and faults: '3 tls stall:L,F1@0+4 cut:F2/L@2+8'.
A fault is KIND:ROLES[/OTHERS]@START+SECONDS, and ends for its roles half a second apart.
The roles L and F1 to F4 are assigned before the first fault. OTHERS may include C, the clients.
  stall, slow, crawl   syncs hang, take 0.3 s, take 1.5 s
  logstall             only the syncs of the log hang
  dbstall, dbcrawl     only those of the database hang, take 1.5 s
  pause, kill          SIGSTOP and SIGCONT; SIGKILL and a restart
  cut, mute, deaf      the links to OTHERS (default: the other members) are silent: both ways, outwards, inwards
  reset, lag           their connections are reset; their bytes are 0.4 s late
  replace              the member is removed; at the end an empty one joins as a learner, and is promoted
`

// role is a position in [roleNames].
type role int

const (
	leader role = 0
	// clients stands for the clients' end of a link.
	clients role = 5
)

var (
	roleNames   = []string{"L", "F1", "F2", "F3", "F4", "C"}
	memberKinds = []string{"stall", "slow", "crawl", "logstall", "dbstall", "dbcrawl", "pause", "kill"}
	linkKinds   = []string{"cut", "mute", "deaf", "reset", "lag"}
	faultText   = regexp.MustCompile(`^(\w+):([\w,]+)(?:/([\w,]+))?@(\d{1,3})\+(\d{1,3})$`)
)

func (r role) String() string { return roleNames[r] }

// Schedule is a cluster and its faults. [Syntax] describes its text.
type Schedule struct {
	size   int
	hasTLS bool
	faults []fault
}

type fault struct {
	kind string
	// against contains the far ends of a link fault. If it is empty, they are all other members.
	who, against []role
	at, seconds  int
}

// Parse reads the text of a schedule.
func Parse(text string) (s Schedule, err error) {
	size, rest, _ := strings.Cut(strings.TrimSpace(text), " ")
	s.size, _ = strconv.Atoi(size)
	rest, s.hasTLS = strings.CutPrefix(rest, "tls ")
	for word := range strings.FieldsSeq(rest) {
		parts := faultText.FindStringSubmatch(word)
		if parts == nil {
			return s, fmt.Errorf("schedule %q: %s is not KIND:ROLES[/OTHERS]@START+SECONDS", text, word)
		}
		f := fault{kind: parts[1], who: parseRoles(parts[2]), against: parseRoles(parts[3])}
		f.at, _ = strconv.Atoi(parts[4])
		f.seconds, _ = strconv.Atoi(parts[5])
		s.faults = append(s.faults, f)
	}
	if err := s.validate(); err != nil {
		return s, fmt.Errorf("schedule %q: %w", text, err)
	}
	return s, nil
}

func parseRoles(names string) (roles []role) {
	for name := range strings.FieldsFuncSeq(names, func(r rune) bool { return r == ',' }) {
		roles = append(roles, role(slices.Index(roleNames, name)))
	}
	return roles
}

func (s Schedule) validate() error {
	if s.size < 1 || s.size > int(clients) || len(s.faults) == 0 {
		return errors.New("it needs 1 to 5 members, and a fault")
	}
	isNoMember := func(r role) bool { return r < 0 || int(r) >= s.size }
	var replaced []role
	for _, f := range s.faults {
		switch {
		case !f.isOfLinks() && !slices.Contains(memberKinds, f.kind) && f.kind != "replace":
			return fmt.Errorf("%s is not a kind of fault", f.kind)
		case slices.ContainsFunc(f.who, isNoMember),
			slices.ContainsFunc(f.against, func(r role) bool { return r != clients && isNoMember(r) }):
			return fmt.Errorf("%s names a role that the cluster does not have", f.kind)
		case f.against != nil && !f.isOfLinks():
			return fmt.Errorf("%s is not a fault of links, so it takes no OTHERS", f.kind)
		case f.kind == "replace":
			replaced = append(replaced, f.who...)
		}
	}
	if len(replaced) > 1 || len(replaced) == 1 && (s.size < 3 || s.hits(replaced[0], "kill")) {
		return errors.New("only one member of at least three can be replaced, and it cannot also be killed")
	}
	return nil
}

func (s Schedule) String() string {
	names := func(before string, roles []role) (text string) {
		for _, r := range roles {
			text, before = text+before+r.String(), ","
		}
		return text
	}
	text := strconv.Itoa(s.size)
	if s.hasTLS {
		text += " tls"
	}
	for _, f := range s.faults {
		text += fmt.Sprintf(" %s%s%s@%d+%d", f.kind, names(":", f.who), names("/", f.against), f.at, f.seconds)
	}
	return text
}

// end returns the second at which the last fault ends.
func (s Schedule) end() (end float64) {
	for _, f := range s.faults {
		end = max(end, f.end(len(f.who)-1))
	}
	return end
}

func (s Schedule) has(is func(fault) bool) bool { return slices.ContainsFunc(s.faults, is) }

// hits reports whether a role has a fault of this kind.
func (s Schedule) hits(r role, kind string) bool {
	return s.has(func(f fault) bool { return f.kind == kind && slices.Contains(f.who, r) })
}

// end returns the second at which the fault ends for its nth role.
func (f fault) end(n int) float64 { return float64(f.at+f.seconds) + float64(n)/2 }

func (f fault) isOfLinks() bool { return slices.Contains(linkKinds, f.kind) }

func (f fault) isOfClientLinks() bool { return slices.Contains(f.against, clients) }

// farEnds returns the other ends of the links that the fault affects.
func (f fault) farEnds(size int) (ends []role) {
	if f.against != nil || !f.isOfLinks() {
		return f.against
	}
	for r := range role(size) {
		if !slices.Contains(f.who, r) {
			ends = append(ends, r)
		}
	}
	return ends
}
