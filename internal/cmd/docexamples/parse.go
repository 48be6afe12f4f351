//go:build unix

package main

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/yuin/goldmark"
	"github.com/yuin/goldmark/ast"
	"github.com/yuin/goldmark/text"
)

// orreryCommandPrefixPattern matches the beginning of an orrery command line: any variable assignments, followed
// by the program name.
const orreryCommandPrefixPattern = `^(?:\w+=\S* +)*orrery +`

var (
	titlePattern   = regexp.MustCompile(`\btitle="([^"]+)"`)
	notRunPattern  = regexp.MustCompile(`^\s*<!--\s*not run:\s*\w`)
	commentPattern = regexp.MustCompile(`[ \t]+# ([^'"\n]*)$`)
	nodePattern    = regexp.MustCompile(orreryCommandPrefixPattern + `(dev|server)(\s|$)`)
	daemonPattern  = regexp.MustCompile(orreryCommandPrefixPattern + `(dev|server|agent start)([\s\\]+-|\s*&?$)`)
	helpPattern    = regexp.MustCompile(`\s(-h|--help)\b`)
)

// clusterScript is the only script of the repository that a page can run.
const clusterScript = "scripts/cluster.sh"

// step writes a file or runs a command.
type step struct {
	// line is the step's line number in the page. It is 0 for the implicit step that starts the
	// page's default node.
	line int
	// file is the name of the file to write. It is empty for a command.
	file, content string

	// want is the output that the page shows for the command.
	command, want string
	// fails is set if the command is marked "# fails", and retry if its block has the retry option.
	fails, background, retry bool
}

func (s step) startsNode() bool {
	return s.background && (nodePattern.MatchString(s.command) || s.command == clusterScript)
}

// parsePage returns the steps of a page in order.
func parsePage(ctx context.Context, source []byte) (steps []step, err error) {
	doc := goldmark.DefaultParser().Parse(text.NewReader(source))
	err = ast.Walk(doc, func(n ast.Node, entering bool) (ast.WalkStatus, error) {
		block, ok := n.(*ast.FencedCodeBlock)
		if !ok || !entering || block.Info == nil {
			return ast.WalkContinue, nil
		}
		if comment, ok := n.PreviousSibling().(*ast.HTMLBlock); ok && notRunPattern.Match(comment.Lines().Value(source)) {
			return ast.WalkContinue, nil
		}

		info, content := string(block.Info.Value(source)), string(block.Lines().Value(source))
		line := 1 + bytes.Count(source[:block.Info.Segment.Start], []byte("\n"))
		if title := titlePattern.FindStringSubmatch(info); title != nil {
			if !filepath.IsLocal(title[1]) {
				return ast.WalkStop, fmt.Errorf("line %d: title %q must be a relative path inside the working directory", line, title[1])
			}
			steps = append(steps, step{line: line, file: title[1], content: content})
		} else if words := strings.Fields(info); words[0] == "console" {
			commands, err := parseConsole(ctx, content, line, words[1:])
			if err != nil {
				return ast.WalkStop, err
			}
			steps = append(steps, commands...)
		}
		return ast.WalkContinue, nil
	})
	return steps, err
}

// parseConsole splits a console block, whose opening fence is on the given line, into commands.
func parseConsole(ctx context.Context, content string, line int, options []string) ([]step, error) {
	for _, option := range options {
		if option != "background" && option != "retry" {
			return nil, fmt.Errorf("line %d: unknown option %q; use background or retry", line, option)
		}
	}

	var steps []step
	isLastCommandComplete := true
	for i, row := range strings.Split(strings.TrimSuffix(content, "\n"), "\n") {
		last := len(steps) - 1
		command, isCommand := strings.CutPrefix(row, "$ ")
		switch {
		case !isLastCommandComplete:
			steps[last].command += "\n" + row
			isLastCommandComplete = isCompleteCommand(ctx, steps[last].command)
		case isCommand:
			steps = append(steps, step{line: line + 1 + i, command: command, retry: slices.Contains(options, "retry")})
			isLastCommandComplete = isCompleteCommand(ctx, command)
		case last < 0:
			return nil, fmt.Errorf(`line %d: a console block must start with "$ "; use a text block for output alone`, line)
		default:
			steps[last].want += row + "\n"
		}
	}
	if !isLastCommandComplete {
		return nil, fmt.Errorf("line %d: the command is incomplete or is not valid Bash", steps[len(steps)-1].line)
	}

	for i := range steps {
		steps[i].parseMarkers()
	}
	if slices.Contains(options, "background") {
		steps[len(steps)-1].background = true
	}
	return steps, nil
}

// parseMarkers removes a trailing comment and "&" from the command, and sets fails and background.
func (s *step) parseMarkers() {
	if comment := commentPattern.FindStringSubmatch(s.command); comment != nil {
		s.command = strings.TrimSuffix(s.command, comment[0])
		s.fails = strings.HasPrefix(comment[1], "fails")
	}

	s.command, s.background = strings.CutSuffix(strings.TrimSpace(s.command), "&")
	isDaemon := daemonPattern.MatchString(s.command) && !helpPattern.MatchString(s.command) && !s.fails
	s.background = s.background || isDaemon
}

// isCompleteCommand reports whether Bash would run the command without prompting for another line. It
// checks the output of "bash -n" as well as the exit status. For an unfinished here-document, Bash
// prints a warning but still exits with status 0.
func isCompleteCommand(ctx context.Context, command string) bool {
	if strings.HasSuffix(command, `\`) {
		return false
	}
	out, err := exec.CommandContext(ctx, "bash", "-n", "-c", command).CombinedOutput()
	return err == nil && !bytes.Contains(out, []byte("here-document"))
}
