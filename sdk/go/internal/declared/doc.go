// Package declared extracts the options of a task that an agent applies to jobs from other routes.
package declared
