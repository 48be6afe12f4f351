// Package textfile reads the text files and JSON messages that users provide, as UTF-8. A text may start with
// a byte order mark, and is then UTF-8 or UTF-16.
package textfile
