package crontab

import (
	"strings"
	"unicode"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

var (
	// disabledPattern matches an entry or a variable that is commented out.
	disabledPattern = lazyregexp.New(`^([\d*][-\d*,/~]*\s+){3}([-\w*,/~]+\s*){2}|^@(reboot|hourly|daily|midnight|weekly|monthly|yearly|annually)\s|^[A-Z_]+\s*=`)
	// boilerplatePattern matches legends of the fields, and the headers that editors and tools write.
	boilerplatePattern = lazyregexp.New(`(?i)^\W*(m|mm|min|minutes?)\W+(h|hh|hr|hours?)\W+(d|dd|dom|m?days?)\b|day.of.(the )?week\W+[01]|^[|│┬]|^!/|` +
		`crontab\(5\)|man \d crontab|do not (edit|modify)|\(cron version|installed on \w{3} \w{3}|^/etc/cron|^header:|^(begin|end) whenever|` +
		`^(vim?|ex):|-\*-|^copyright|^spdx-|under the license|ansible.managed|(managed|generated) by (ansible|puppet|salt|chef)`)
	toolPrefixPattern = lazyregexp.New(`^(Ansible|Puppet Name|Chef Name|SALT_CRON_IDENTIFIER):\s*`)
)

// comments collects the comment lines that describe the next entry.
type comments struct {
	lines []string
	// These are set if a blank line or a variable follows the lines.
	beforeBlank, beforeVariable bool
}

func (c *comments) skipBlankLine() { c.beforeBlank = true }

func (c *comments) skipVariable() { c.beforeVariable = true }

// add takes a line that starts with "#". Boilerplate and disabled entries also discard the lines
// above them, which belong to them.
func (c *comments) add(line string) {
	if c.beforeBlank || c.beforeVariable {
		*c = comments{}
	}

	line = strings.TrimLeft(line, "#"+blanks)
	if disabledPattern().MatchString(line) || boilerplatePattern().MatchString(line) {
		c.lines = nil
	} else if strings.ContainsFunc(line, unicode.IsLetter) {
		c.lines = append(c.lines, strings.Trim(toolPrefixPattern().ReplaceAllString(line, ""), "#=-*─═"+blanks))
	}
}

// description joins the lines and the comment at the end of the command.
func (c *comments) description(command string) text {
	lines := c.lines
	if c.beforeBlank && c.beforeVariable { // the comment is about the variables or the whole file
		lines = nil
	}

	joined := strings.ToValidUTF8(strings.Join(lines, " ")+" "+trailingComment(command), "\uFFFD")
	words := strings.FieldsFunc(joined, func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) })
	return text(textutil.ValidUTF8Prefix(strings.Join(words, " "), job.MaxDescriptionBytes))
}
