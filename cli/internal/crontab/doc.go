// Package crontab converts the crontabs of Debian's cron and cronie into resource files.
//
//   - importer.go reads a crontab line by line and reports warnings and errors.
//   - times.go translates the five time fields.
//   - syntax.go parses variable assignments and commands.
//   - shell.go finds the programs that a command runs, and where their output goes.
//   - pipelines.go chooses the shell for a command with a pipeline.
//   - purpose.go and names.go name schedules after those programs.
//   - comments.go turns comments into descriptions.
//   - secrets.go and inline.go replace credentials with references to secrets.
//   - mail.go reports mail that no longer reaches anyone.
//   - resources.go builds and encodes schedules and alerts.
//   - system.go finds crontabs and detects the settings of the local machine.
//
// scripts/integration/crontab.sh compares imported jobs with the jobs that Debian's cron runs.
package crontab
