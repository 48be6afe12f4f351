package crontab

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// entry holds the facts about a crontab line from which its schedule's name and alerts are derived.
type entry struct {
	schedule *Schedule
	// identity is equal for lines with the same times, user and command.
	identity string
	// baseName depends on no other line, and not on times, options, wrappers or redirections.
	baseName string
	details  []string // the words of the command, from detailWords
	times    *entryTimes
	channels []string
}

// scope distinguishes a crontab from the machine's other crontabs, which may be imported separately.
// It is empty for root's crontab.
func (f File) scope() []string {
	name := filepath.Base(f.Path)
	switch {
	case f.User == "root":
		return nil
	case f.User != "":
		return splitWords(f.User)
	case name == "crontab", name == "<stdin>":
		return []string{"system"}
	default:
		return splitWords(strings.TrimSuffix(name, filepath.Ext(name)))
	}
}

// baseName returns HOST-SCOPE-PURPOSE.
func (p *fileParser) baseName(invocations []invocation) string {
	scope := p.file.scope()
	purpose := slices.DeleteFunc(purposeWords(invocations), func(word string) bool { return slices.Contains(scope, word) })
	suffix := strings.Trim(joinWords(scope, 20)+"-"+joinWords(purpose, 40), "-")
	return p.out.cfg.Host + "-" + cmp.Or(suffix, "cron")
}

// joinWords joins as many distinct words as fit, with hyphens.
func joinWords(words []string, maxBytes int) string {
	var kept []string
	for _, word := range words {
		if len(kept) > 0 && len(strings.Join(kept, "-"))+len(word) >= maxBytes {
			break
		}
		kept = sliceutil.AppendMissing(kept, word)
	}
	return textutil.ValidUTF8Prefix(strings.Join(kept, "-"), maxBytes)
}

// assignNames gives every schedule a unique name that does not depend on the order of the lines.
// Entries with the same base name get the most readable suffix that tells them apart. None keeps the
// base name, so a new entry cannot take over the schedule and history of an older one.
func assignNames(entries []*entry) {
	for _, e := range entries {
		e.schedule.Name = e.baseName
	}

	// The strategies are ordered from the most readable suffix to the least. Each applies only to the entries
	// that still share a name after the previous one.
	strategies := []func([]*entry) []string{
		distinctDetails,
		eachEntry(func(e *entry) string { return joinWords(splitWords(string(e.schedule.Template.Payload.User)), 12) }),
		eachEntry(func(e *entry) string { return e.times.period() }),
		eachEntry(func(e *entry) string { return e.times.firstTimeOfDay() }),
		eachEntry(func(e *entry) string { return fingerprint(e.identity, e.schedule.Template.Payload) }),
	}
	for _, suffixesOf := range strategies {
		for _, group := range groupByName(entries) {
			suffixes := suffixesOf(group)
			if slices.Min(suffixes) == slices.Max(suffixes) { // equal suffixes would not tell the entries apart
				continue
			}
			for i, e := range group {
				e.schedule.Name += "-" + cmp.Or(suffixes[i], "default")
			}
		}
	}

	// Entries that still share a name are interchangeable, so number them from 2. No other suffix contains
	// a period, so the numbered names cannot collide with any other.
	for _, group := range groupByName(entries) {
		for i, e := range group[1:] {
			e.schedule.Name += "." + strconv.Itoa(i+2)
		}
	}
}

func groupByName(entries []*entry) map[string][]*entry {
	groups := map[string][]*entry{}
	for _, e := range entries {
		groups[e.schedule.Name] = append(groups[e.schedule.Name], e)
	}
	return groups
}

// eachEntry returns a function that computes the suffix of every entry in a group.
func eachEntry(suffix func(*entry) string) func([]*entry) []string {
	return func(group []*entry) []string { return sliceutil.Map(group, suffix) }
}

// distinctDetails returns, for each entry, the first words of its command that not all entries have.
func distinctDetails(group []*entry) []string {
	counts := map[string]int{}
	for _, e := range group {
		for _, word := range sliceutil.SortedSet(e.details) { // count a word once per entry
			counts[word]++
		}
	}

	isShared := func(word string) bool { return counts[word] == len(group) }
	var suffixes []string
	for _, e := range group {
		distinct := slices.DeleteFunc(slices.Clone(e.details), isShared)
		suffixes = append(suffixes, joinWords(distinct, 24))
	}
	return suffixes
}

// period returns a word for how often the entry fires, for use in its name.
func (t *entryTimes) period() string {
	switch {
	case len(t.month.values) == 1:
		return "yearly"
	case t.day.String() != "*":
		return "monthly"
	case len(t.weekday.values) == 1:
		return weekdaySpec.names[t.weekday.values[0]]
	case slices.Equal(t.weekday.values, []int{1, 2, 3, 4, 5}):
		return "weekdays"
	case slices.Equal(t.weekday.values, []int{0, 6}):
		return "weekends"
	case t.weekday.String() != "*":
		return "weekly"
	case len(t.minute.values) > 1:
		return "frequent"
	case t.hour.String() == "*":
		return "hourly"
	}
	return "daily"
}

func (t *entryTimes) firstTimeOfDay() string {
	return fmt.Sprintf("%02d%02d", slices.Min(t.hour.values), slices.Min(t.minute.values))
}

// fingerprint is equal for entries with the same host, times, user, command and variables.
func fingerprint(identity string, command *Payload) string {
	hash := sha256.Sum256(fmt.Appendf(nil, "%q", []any{identity, command.Env}))
	return fmt.Sprintf("%x", hash[:3])
}
