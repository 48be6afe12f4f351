// Package digest fingerprints the input of a child step field by field, so that a replay can detect
// that the input has changed and name the field.
package digest
