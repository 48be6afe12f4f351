package output

import (
	"fmt"
	"time"

	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// TransferProgress shows the progress of a file transfer on one line of stderr. The line first
// appears after one second. It never appears in JSON mode, or if stderr is not a terminal.
type TransferProgress struct {
	out           *Printer
	verb          string
	enabled       bool
	nextRedrawAt  time.Time
	lastLineWidth int
}

const (
	progressInitialDelay   = time.Second
	progressRedrawInterval = 250 * time.Millisecond
)

// NewTransferProgress starts a progress line. verb is "sent" or "received".
func (p *Printer) NewTransferProgress(verb string) *TransferProgress {
	return &TransferProgress{
		out:          p,
		verb:         verb,
		enabled:      IsTerminal(p.Stderr) && !p.JSONMode,
		nextRedrawAt: time.Now().Add(progressInitialDelay),
	}
}

// Update redraws the line. It is a client.ProgressFunc. Pass a zero or negative total if the size
// is unknown.
func (p *TransferProgress) Update(done, total int64) {
	now := time.Now()
	if !p.enabled || now.Before(p.nextRedrawAt) {
		return
	}
	p.nextRedrawAt = now.Add(progressRedrawInterval)

	text := textutil.FormatBytes(done) + " " + p.verb
	if total > 0 {
		text = fmt.Sprintf("%d%%, %s of %s %s", 100*done/total, textutil.FormatBytes(done), textutil.FormatBytes(total), p.verb)
		if done == total && p.verb == "sent" {
			text += "; waiting for the cluster to process it"
		}
	}

	p.out.StderrPrintf("\r%-*s", p.lastLineWidth, text)
	p.lastLineWidth = len(text)
}

// Clear erases the line.
func (p *TransferProgress) Clear() {
	if p.lastLineWidth > 0 {
		p.out.StderrPrintf("\r%-*s\r", p.lastLineWidth, "")
	}
}

// scanProgressInterval is the time between the lines of a ScanProgress.
const scanProgressInterval = 3 * time.Second

// ScanProgress reports a search that takes more than a second. It writes whole lines to stderr, because
// results may appear between them. In JSON mode, it writes only to a terminal.
type ScanProgress struct {
	out        *Printer
	noun, hint string
	scanned    int64
	nextLineAt time.Time
}

// NewScanProgress starts to time a search. flags lists the flags that make the search faster.
func (p *Printer) NewScanProgress(noun, flags string) *ScanProgress {
	return &ScanProgress{
		out:        p,
		noun:       noun,
		hint:       "; narrow the search with " + flags + ", or stop it with Ctrl-C",
		nextLineAt: time.Now().Add(progressInitialDelay),
	}
}

// Add records that n more items were scanned.
func (p *ScanProgress) Add(n int64) {
	p.scanned += n
	isSuppressed := p.out.JSONMode && !IsTerminal(p.out.Stderr)
	if time.Now().Before(p.nextLineAt) || isSuppressed {
		return
	}

	p.out.StderrPrintf("searched %s so far%s\n", textutil.FormatCount(p.scanned, p.noun), p.hint)
	p.hint = ""
	p.nextLineAt = time.Now().Add(scanProgressInterval)
}
