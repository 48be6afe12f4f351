// Package spelling suggests the closest known word for a misspelled field, parameter or setting.
package spelling
