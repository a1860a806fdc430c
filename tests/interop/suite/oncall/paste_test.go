package oncall

import (
	"regexp"
	"slices"
	"strings"
)

var (
	commandText = regexp.MustCompile("(?m)`((?:mainstay|etcdctl) [^`]+)`|(?:^|:) +((?:mainstay|etcdctl) [^`\n]+)$")
	flagsText   = regexp.MustCompile(`(?m)\badd [a-z ]+: (--.+)$`)
	wordText    = regexp.MustCompile(`'[^']*'|\S+`)
	// A shell would act on these, or the operator would fill them in.
	notLiteral = regexp.MustCompile(`^[A-Z][A-Z_]+$|^\.\.\.$|^[^']*[|<>;&$\\(]`)
	// These run until they are stopped, or are part of a procedure that the steps follow.
	notPasted = []string{"server", "restore", "apply", "run", "ui", "top", "watch", "lock", "elect", "demo", "trial", "keep-alive"}
)

func words(text string) (found []string, isLiteral bool) {
	found = wordText.FindAllString(text, -1)
	isLiteral = !slices.ContainsFunc(found, notLiteral.MatchString)
	for at, word := range found {
		found[at] = strings.Trim(word, "'")
	}
	return found, isLiteral
}

// suggested returns the arguments of mainstay for each whole command in the output of another.
func suggested(output string, typed []string) (all [][]string) {
	for _, match := range flagsText.FindAllStringSubmatch(output, -1) {
		if flags, isLiteral := words(match[1]); isLiteral {
			all = append(all, slices.Concat(typed, flags))
		}
	}
	for _, match := range commandText.FindAllStringSubmatch(output, -1) {
		args, isLiteral := words(strings.TrimPrefix(match[1]+match[2], "mainstay "))
		if isLiteral && !slices.ContainsFunc(args, func(word string) bool { return slices.Contains(notPasted, word) }) {
			all = append(all, args)
		}
	}
	return all
}

// do runs a command for this cluster, and remembers what it suggests. prod is the current context.
func (c *cluster) do(args ...string) result {
	if c.name != "prod" {
		args = append([]string{"--context", c.name}, args...)
	}
	said := c.run(args...)
	if found := suggested(said.text(), args); found != nil {
		c.suggestions, c.advised = found, c
	}
	return said
}

// paste runs a suggested command as it is, and agrees if it asks. It may change its own cluster, but not the other.
func (c *cluster) paste(choice int) {
	if c.advised != c || len(c.suggestions) == 0 || !c.hasQuorum() {
		return
	}
	args := c.suggestions[choice%len(c.suggestions)]
	c.suggestions = nil
	if said := c.run(args...); said.err != nil && strings.Contains(said.stderr, "with --yes") {
		c.run(append(args, "--yes")...)
	}
	c.dropRemoved()
	if slices.Contains(args, "undo") && !slices.Contains(args, "--at") && !slices.Contains(args, "--revision") {
		c.checkUndone()
	}
	c.expected = c.observe()
}

const acceptLoss = "--accept-loss"

var choiceText = regexp.MustCompile(`(?m)^ +mainstay (.+)$`)

// choose runs the command of a refusal that has one of these words. Any other result stays as it is.
func (c *cluster) choose(refusal result, choices ...string) result {
	if refusal.err == nil {
		return refusal
	}
	for _, choice := range choices {
		for _, match := range choiceText.FindAllStringSubmatch(refusal.stderr, -1) {
			if args, isLiteral := words(match[1]); isLiteral && slices.Contains(args, choice) {
				said := c.run(args...)
				said.chosen = choice
				return said
			}
		}
	}
	return refusal
}
