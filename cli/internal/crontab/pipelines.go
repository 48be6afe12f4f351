package crontab

import (
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// compressors succeed on empty input, so they hide the failure of the program that feeds them.
var compressors = strings.Fields("gzip pigz bzip2 pbzip2 lbzip2 xz pixz lzma lzip lzop lz4 zstd pzstd zstdmt brotli compress zip 7z 7za")

// shellFor returns the shell that runs a command, with its options. A command that pipes into a compressor
// gets Bash with pipefail, unless SHELL is neither sh nor Bash. Other pipelines only get a warning, because
// pipefail would fail healthy ones, such as those with grep or head.
func (p *fileParser) shellFor(command string) []text {
	shell := p.env["SHELL"]
	hasPipeline := slices.ContainsFunc(findInvocations(command, invocation{}), func(in invocation) bool { return in.piped })
	if !hasPipeline || strings.Contains(command, "pipefail") {
		return []text{shell}
	}

	name := path.Base(string(shell))
	isShOrBash := name == "sh" || name == "bash"
	if !isShOrBash || !pipesIntoCompressor(command) {
		p.warnf("only the last program of a pipeline can fail the job; if the others must succeed, run the pipeline with `bash -o pipefail -c`")
		return []text{shell}
	}

	if name == "sh" { // Debian's sh has no pipefail
		shell = "/bin/bash"
	}
	p.warnf("the command pipes into a compressor, so it runs with `%s -o pipefail`; a pipeline then fails if any of its programs fails, but a command after `;` still hides that, so use `&&`", shell)
	return []text{shell, "-o", "pipefail"}
}

// pipesIntoCompressor ignores the scripts of nested shells, which do not inherit pipefail.
func pipesIntoCompressor(command string) (found bool) {
	file, err := syntax.NewParser().Parse(strings.NewReader(command), "")
	if err != nil {
		return false
	}

	isCompressor := func(in invocation) bool { return slices.Contains(compressors, in.program()) }
	syntax.Walk(file, func(node syntax.Node) bool {
		if pipe, ok := node.(*syntax.BinaryCmd); ok && (pipe.Op == syntax.Pipe || pipe.Op == syntax.PipeAll) {
			found = found || slices.ContainsFunc(invocationsIn(pipe.Y, invocation{}), isCompressor)
		}
		return !found
	})
	return found
}
