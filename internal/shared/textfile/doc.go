// Package textfile reads the text files that users provide, as UTF-8. A file may start with a byte order
// mark, and is then UTF-8 or UTF-16.
package textfile
