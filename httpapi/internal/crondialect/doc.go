// Package crondialect recognizes expressions that were written for another scheduler, and translates
// them for error messages. It has no effect on when a schedule fires.
//
//   - check.go decides whether to reject an expression, and words the reason.
//   - fields.go reads the variants of cron's fields: Quartz, Spring, Jenkins and others.
//   - notations.go reads the notations of AWS EventBridge, Celery and systemd.
//
// docs/reference/cron-dialects.md lists the sources.
package crondialect
