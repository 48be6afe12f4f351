package crontab

import (
	"fmt"
	"slices"
	"strings"
)

// routeMail returns the channels that replace an entry's recipients, and reports the mail that they
// do not replace.
func (p *fileParser) routeMail(user text, invocations []invocation) (channels []string) {
	mailto, isSet := p.env["MAILTO"]
	if !isSet {
		mailto = user
	}
	recipients := slices.DeleteFunc(splitRecipients(string(mailto)), func(to string) bool { return to == "/dev/null" })

	var unreached, flags []string
	for _, recipient := range recipients {
		if channel := p.out.cfg.Channels[recipient]; channel == "" {
			unreached = append(unreached, recipient)
			flags = append(flags, fmt.Sprintf("--mailto %q", recipient+"=CHANNEL"))
		} else if !slices.Contains(channels, channel) {
			channels = append(channels, channel)
		}
	}

	mailed := mailedOutput(invocations)
	if len(recipients) == 0 || mailed.isEmpty() {
		return channels
	}

	what := "output"
	if !mailed.stdout {
		what = "error output"
	}
	switch {
	case len(unreached) > 0:
		p.reportLostMail("this entry's %s is no longer mailed to %s; to be alerted when it fails, pass %s",
			what, strings.Join(unreached, ", "), strings.Join(flags, " "))
	case !mailed.onlyOnFailure:
		p.reportLostMail("when this entry succeeds, its %s is no longer mailed to %s; if anyone reads it, pipe it to mail(1), or exit with an error to send an alert",
			what, strings.Join(recipients, ", "))
	}
	return channels
}

func (p *fileParser) reportLostMail(format string, args ...any) {
	p.out.LostMail = append(p.out.LostMail, p.diagnostic(format, args...))
}

// mailedOutput combines the output of a command's programs. It ignores guards, and the errors of filters.
func mailedOutput(invocations []invocation) streams {
	mailed := streams{onlyOnFailure: true}
	for _, in := range invocations {
		stderr := in.output.stderr && in.role() != roleHelper
		isIgnoredGuard := in.role() == roleGuard && len(invocations) > 1
		isSilent := !in.output.stdout && !stderr
		if isIgnoredGuard || isSilent {
			continue
		}

		mailed.stdout = mailed.stdout || in.output.stdout
		mailed.stderr = mailed.stderr || stderr
		mailed.onlyOnFailure = mailed.onlyOnFailure && in.output.onlyOnFailure
	}
	return mailed
}
