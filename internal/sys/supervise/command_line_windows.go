package supervise

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/windows"
)

// commandLine returns the absolute path of the executable that runs c, and its command line. Each Windows
// program splits its own command line, and cmd.exe does not follow the usual rules.
func commandLine(c *Command) (path, line string, err error) {
	path = filepath.Clean(c.Path)
	if filepath.VolumeName(path) == "" && !strings.HasPrefix(path, `\`) {
		path = filepath.Join(c.Dir, path)
	}
	path, err = exec.LookPath(path)
	if err != nil {
		return "", "", err
	}

	argv := append([]string{path}, c.Argv[1:]...)
	switch name := strings.ToLower(strings.TrimRight(filepath.Base(path), ". ")); {
	case name == "cmd.exe":
		return path, shellCommandLine(argv), nil
	case strings.HasSuffix(name, ".bat"), strings.HasSuffix(name, ".cmd"):
		return batchCommandLine(argv)
	}
	return path, windows.ComposeCommandLine(c.Argv), nil
}

// shellCommandLine passes a single argument after /c unchanged, like sh -c. It encloses the script in quotes,
// because cmd.exe would otherwise remove two of the script's own (see cmd /?).
func shellCommandLine(argv []string) string {
	start := 1 + slices.IndexFunc(argv, func(arg string) bool { return strings.EqualFold(arg, "/c") })
	if start == 0 {
		return windows.ComposeCommandLine(argv)
	}

	script := windows.ComposeCommandLine(argv[start:])
	if start == len(argv)-1 {
		script = argv[start]
	}
	return windows.ComposeCommandLine(argv[:start]) + ` "` + script + `"`
}

// batchCommandLine runs a batch file with cmd.exe. It rejects arguments in which cmd.exe could execute commands
// (CERT VU#123335), and quotes those that cmd.exe would split.
func batchCommandLine(argv []string) (shell, line string, err error) {
	script := `"` + argv[0] + `"`
	for i, arg := range argv[1:] {
		if at := strings.IndexAny(arg, "\"%&<>^|\r\n"); at >= 0 {
			return "", "", fmt.Errorf(
				"argument %d contains %q, which a batch file would interpret; pass the value in an environment variable",
				i+1, arg[at])
		}
		if arg == "" || strings.ContainsAny(arg, " \t,;=()") {
			// Unless doubled, a final backslash escapes the quote when the batch file passes it to a program.
			backslashes := arg[len(strings.TrimRight(arg, `\`)):]
			arg = `"` + arg + backslashes + `"`
		}
		script += " " + arg
	}

	system, err := windows.GetSystemDirectory()
	return filepath.Join(system, "cmd.exe"), `cmd.exe /d /v:off /s /c "` + script + `"`, err
}
