package cli

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/cli/internal/config"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

//go:generate go test -run ^TestReferencePages$ -update-reference .

var updateReference = flag.Bool("update-reference", false, "rewrite the generated parts of docs/reference")

// TestReferencePages checks that the generated sections of the CLI and settings reference pages are
// up to date. Markers in the pages delimit those sections. The rest of each page is written by
// hand.
func TestReferencePages(t *testing.T) {
	for _, part := range []struct{ file, name, text string }{
		{"cli.md", "commands", commandReference()},
		{"settings.md", "cluster settings", clusterSettingsTable()},
		{"settings.md", "server options", serverOptionsTable(t)},
	} {
		file := "../docs/reference/" + part.file
		old, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		begin, end := "<!-- begin generated: "+part.name+" -->\n", "<!-- end generated -->\n"
		before, rest, _ := strings.Cut(string(old), begin)
		_, after, ok := strings.Cut(rest, end)
		want := before + begin + "\n" + strings.TrimSpace(part.text) + "\n\n" + end + after
		switch {
		case !ok:
			t.Errorf("%s lacks the lines %q and %q", file, begin, end)
		case want == string(old):
		case !*updateReference:
			t.Errorf("%s is out of date; run: go generate ./cli", file)
		default:
			if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func commandReference() string {
	root := newRootCmd(newApp(Env{Getenv: func(string) string { return "" }}))
	root.InitDefaultCompletionCmd()
	var b strings.Builder
	writeCommandReference(&b, root)
	return b.String()
}

func writeCommandReference(b *strings.Builder, cmd *cobra.Command) {
	flags := cmd.LocalFlags() // also merges the global flags, which UseLine depends on
	level := "##"
	if cmd.HasParent() && cmd.Parent().HasParent() {
		level = "###"
	}
	fmt.Fprintf(b, "%s %s\n\n%s.\n\n", level, cmd.CommandPath(), textutil.EscapeMarkdown(strings.TrimSuffix(cmd.Short, ".")))
	fmt.Fprintf(b, "```text\n%s\n```\n\n", strings.TrimSpace(cmd.UseLine()+"\n\n"+cmd.Long))
	if len(cmd.Aliases) > 0 {
		fmt.Fprintf(b, "Aliases: `%s`\n\n", strings.Join(cmd.Aliases, "`, `"))
	}
	if flags.HasAvailableFlags() {
		b.WriteString("| Flag | Default | Description |\n|---|---|---|\n")
		flags.VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				name, defaultValue, usage := describeFlagForReference(f)
				fmt.Fprintf(b, "| %s | %s | %s |\n", name, defaultValue, usage)
			}
		})
		b.WriteString("\n")
	}
	if cmd.Example != "" {
		fmt.Fprintf(b, "```sh%s\n```\n\n", strings.ReplaceAll("\n"+cmd.Example, "\n  ", "\n"))
	}
	children := slices.DeleteFunc(slices.Clone(cmd.Commands()), func(c *cobra.Command) bool { return !c.IsAvailableCommand() })
	if len(children) > 0 {
		b.WriteString("| Command | Description |\n|---|---|\n")
		for _, c := range children {
			fmt.Fprintf(b, "| [`%s`](#%s) | %s |\n", c.CommandPath(), strings.ReplaceAll(c.CommandPath(), " ", "-"), textutil.EscapeMarkdown(c.Short))
		}
		b.WriteString("\n")
	}
	for _, c := range children {
		writeCommandReference(b, c)
	}
}

// describeFlagForReference returns the three cells of a flag's row in the reference table. If the
// usage text ends with "(default: ...)", that part is moved to the cell for the default value.
func describeFlagForReference(f *pflag.Flag) (name, defaultValue, usage string) {
	argument, usage := pflag.UnquoteUsage(f)
	name = strings.TrimSpace("--" + f.Name + " " + argument)
	if f.Shorthand != "" {
		name = "-" + f.Shorthand + ", " + name
	}
	if i := strings.LastIndex(usage, " (default"); i >= 0 && strings.Index(usage[i:], ")") == len(usage[i:])-1 {
		usage, defaultValue = usage[:i], strings.TrimLeft(usage[i+len(" (default"):len(usage)-1], ": ")
	}
	if !slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue) {
		defaultValue = cmp.Or(defaultValue, "`"+f.DefValue+"`")
	}
	return textutil.EscapeMarkdown("`" + name + "`"), textutil.EscapeMarkdown(defaultValue), textutil.EscapeMarkdown(usage)
}

func clusterSettingsTable() string {
	var b strings.Builder
	b.WriteString("| Setting | Default | Range | Description |\n|---|---|---|---|\n")
	for _, s := range model.AllSettings() {
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", s.Name, s.Format(s.Default), s.DescribeRange(), textutil.EscapeMarkdown(s.Description))
	}
	return b.String()
}

// serverOptionsTable returns the reference table of server options. It finds the options by
// recording which environment variables the configuration loader reads.
func serverOptionsTable(t *testing.T) string {
	t.Helper()
	read := map[string]bool{}
	a := newApp(Env{Getenv: func(name string) string { read[name] = true; return "" }})
	cmd, _, err := newRootCmd(a).Find([]string{"server"})
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.ParseFlags(nil); err != nil { // adds the global flags
		t.Fatal(err)
	}
	clear(read)
	if err := a.loadServerConfig(cmd, ""); err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	b.WriteString("| Flag and environment variable | File key | Default | Description |\n|---|---|---|---|\n")
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		variable, key := config.EnvVarForFlag(f.Name), "`"+f.Name+"`"
		if f.Name == "config" {
			key = ""
		}
		if read[variable] && !f.Hidden && f.Name != "namespace" { // a node ignores the global --namespace flag
			name, defaultValue, usage := describeFlagForReference(f)
			fmt.Fprintf(&b, "| %s<br>`%s` | %s | %s | %s |\n", name, variable, key, defaultValue, usage)
		}
	})
	return b.String()
}
