// Command formats prints what Go's standard library makes of generated texts, for the tests of the crate golang.
// Each line has the name of a function, its input in hex, and the result.
package main

import (
	"bufio"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// The number of inputs for each function.
const inputs = 30000

var (
	numbers = []string{"0", "1", "5", "9", "17", "000", "333333333333", "2562047", "9223372036854775807",
		"9223372036854775808", "18446744073709551615", "18446744073709551616"}
	units   = []string{"ns", "us", "\u00b5s", "\u03bcs", "ms", "s", "m", "h"}
	signs   = []string{"-", "+", " ", ".", "d", "\"", "\\", "\n"}
	radixes = []string{"0x", "0X", "0b", "0o", "_", "f", "\u00e9"}
	words   = []string{"1", "0", "t", "T", "f", "F", "true", "True", "TRUE", "tRUE", "false", "False", "FALSE", " "}
	parts   = []string{"/", "/", ".", "..", "a", "b c"}
	starts  = []string{"", "/", "//", "http://", "HTTPS://", "unix://", "unix:", "1x:", ":"}
	pieces  = []string{"x", "x.y", "[::1]", "[", ":", ":80", "@", "/", "?", "#", "%", "%25", " ", "<", "|", "*", "\u00e9", "\x01"}
	// Whether a character is printable depends on the version of Unicode, so each of these characters is either long
	// established or unassigned.
	letters = []string{"a", " ", "'", "\"", "\\", "\x00", "\a", "\b", "\t", "\n", "\v", "\f", "\r", "\x1b", "\x7f",
		"\x80", "\xc3", "\xff", "\xed\xa0\x80", "\u0085", "\u00a0", "\u00ad", "\u00e9", "\u0301", "\u200b", "\u200d",
		"\u2028", "\u202e", "\u3000", "\u4e16", "\ue000", "\ufe0f", "\ufeff", "\ufffd", "\uffff", "\U0001f600",
		"\U000e0001", "\U0010ffff"}
)

func number[T any](value T, err error) string {
	switch {
	case errors.Is(err, strconv.ErrRange):
		return "Range"
	case err != nil:
		return "Syntax"
	}
	return fmt.Sprint(value)
}

func duration(text string) string {
	parsed, err := time.ParseDuration(text)
	if err != nil {
		return err.Error()
	}
	return fmt.Sprint(int64(parsed), " ", parsed)
}

// link returns the parts of a URL in escaped form. Only percent signs need to be escaped again, because %25 is the
// only valid escape in `pieces`.
func link(text string) string {
	u, err := url.Parse(text)
	if err != nil {
		return err.Error()
	}
	escaped := strings.NewReplacer("%", "%25").Replace
	return fmt.Sprintf("%s %v %s %s %s %s", u.Scheme, u.User != nil, escaped(u.Host), escaped(u.Path), u.RawQuery, escaped(u.Fragment))
}

func main() {
	random := rand.New(rand.NewPCG(1, 1))
	pick := func(from []string) string { return from[random.IntN(len(from))] }
	// Up to five pieces, each from one of the lists.
	mix := func(lists ...[]string) string {
		var text strings.Builder
		for range random.IntN(6) {
			text.WriteString(pick(lists[random.IntN(len(lists))]))
		}
		return text.String()
	}
	out := bufio.NewWriter(os.Stdout)
	write := func(function, input, result string) { fmt.Fprintf(out, "%s\t%x\t%s\n", function, input, result) }
	for range inputs {
		text := mix(numbers, numbers, units, units, signs)
		write("duration", text, duration(text))
		text = fmt.Sprintf("%d.%s%s", random.IntN(100), mix(numbers), pick(units))
		write("duration", text, duration(text))
		text = mix(numbers, numbers, radixes, signs)
		write("signed", text, number(strconv.ParseInt(text, 0, 64)))
		write("unsigned", text, number(strconv.ParseUint(text, 0, 64)))
		text = mix(words)
		write("bool", text, number(strconv.ParseBool(text)))
		text = mix(letters)
		write("quote", text, strconv.Quote(text))
		text = mix(parts)
		write("join", text, filepath.Join(text, "member/../wal"))
		text = pick(starts) + mix(pieces)
		write("url", text, link(text))
		_, err := url.ParseRequestURI(text)
		write("target", text, fmt.Sprint(err == nil))
	}
	if err := out.Flush(); err != nil {
		log.Fatal(err)
	}
}
