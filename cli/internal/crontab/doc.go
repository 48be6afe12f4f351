// Package crontab converts the crontabs of Debian's cron and cronie into resource files.
//
//   - importer.go reads a crontab line by line and reports warnings and errors.
//   - times.go translates the five time fields.
//   - syntax.go parses variable assignments and commands.
//   - resources.go builds, names and encodes schedules and alerts.
//   - system.go finds crontabs and detects the settings of the local machine.
//
// scripts/crontab.sh compares imported jobs with the jobs that Debian's cron runs.
package crontab
