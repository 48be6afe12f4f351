package crontab

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/orrery-io/orrery/internal/text/lazyregexp"
)

// File identifies a crontab.
type File struct {
	Path string
	// User owns a user crontab. It is empty for a system crontab, which has a user column.
	User string
}

var (
	systemPathPattern = lazyregexp.New(`/(etc/crontab|cron\.d/[^/]+)$`)
	spoolPathPattern  = lazyregexp.New(`/(spool/cron|cron/crontabs|cron/tabs|etc/crontabs)/[^/]+$`)
	debianNamePattern = lazyregexp.New(`^[A-Za-z0-9_-]+$`)
	backupNamePattern = lazyregexp.New(`^[.#]|(~|\.rpm(save|orig|new))$`)
)

// Find returns the crontab at path, or the crontabs in that directory. It derives each file's format
// and owner from its location. A file in an unknown location belongs to defaultUser. The second
// result lists the files that cron would ignore.
func Find(path string, dialect Dialect, defaultUser string) (files []File, ignored []string, err error) {
	paths := []string{path}
	info, err := os.Stat(path)
	if err != nil {
		return nil, nil, err
	}
	if info.IsDir() {
		paths, ignored, err = listDirectory(path)
		if err != nil {
			return nil, nil, err
		}
	}

	for _, path := range paths {
		absolute, err := filepath.Abs(path)
		if err != nil {
			return nil, nil, err
		}

		name := filepath.Base(path)
		isSystem := systemPathPattern().MatchString(filepath.ToSlash(absolute))
		isSpool := spoolPathPattern().MatchString(filepath.ToSlash(absolute))
		inCronDirectory := isSystem || isSpool || info.IsDir()
		isBackup := inCronDirectory && backupNamePattern().MatchString(name)
		isRejectedByDebian := isSystem && dialect == Debian && !debianNamePattern().MatchString(name)
		switch {
		case isBackup, isRejectedByDebian:
			ignored = append(ignored, path)
		case isSystem:
			files = append(files, File{Path: path})
		case isSpool:
			files = append(files, File{Path: path, User: name})
		default:
			files = append(files, File{Path: path, User: defaultUser})
		}
	}
	return files, ignored, nil
}

// listDirectory separates a directory's regular files from its other entries. It omits hidden files.
func listDirectory(dir string) (regular, other []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, nil, err
	}

	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), ".") {
			continue
		}

		path := filepath.Join(dir, entry.Name())
		info, err := os.Stat(path)
		switch {
		case err != nil && !errors.Is(err, fs.ErrNotExist):
			return nil, nil, err
		case err == nil && info.Mode().IsRegular():
			regular = append(regular, path)
		default: // such as a subdirectory or a broken symbolic link
			other = append(other, path)
		}
	}
	return regular, other, nil
}

// DetectDialect returns the cron implementation of the system with the given root directory, or "" if it is
// not one that Orrery knows.
func DetectDialect(root fs.FS) Dialect {
	exists := func(path string) bool {
		_, err := fs.Stat(root, path)
		return err == nil
	}
	switch {
	case exists("usr/bin/cronnext"), exists("etc/redhat-release"): // only cronie has cronnext
		return Cronie
	case exists("etc/debian_version"):
		return Debian
	}
	return ""
}

// DetectTimezone returns the name of the system's time zone, or "" if it is unknown. It ignores TZ,
// because the caller's environment does not affect the cron daemon.
func DetectTimezone(root fs.FS) string {
	target, _ := fs.ReadLink(root, "etc/localtime")
	if _, name, ok := strings.Cut(target, "zoneinfo/"); ok {
		return strings.TrimPrefix(name, "posix/")
	}
	name, _ := fs.ReadFile(root, "etc/timezone")
	return strings.TrimSpace(string(name))
}

// CheckPAMEnvironment warns about variables that cron may load through pam_env and that Config.Env lacks.
func (im *Importer) CheckPAMEnvironment(root fs.FS) {
	for _, path := range []string{"etc/environment", "etc/default/locale"} {
		content, _ := fs.ReadFile(root, path) // both files are optional
		for i, line := range strings.Split(string(content), "\n") {
			line = strings.TrimPrefix(strings.TrimSpace(line), "export ")
			name, _, isAssignment := strings.Cut(line, "=")
			_, given := im.cfg.Env[name]
			if !isAssignment || given || strings.HasPrefix(name, "#") {
				continue
			}

			im.Warnings = append(im.Warnings, Diagnostic{
				Path:    "/" + path,
				Line:    i + 1,
				Message: "cron may pass " + name + " to commands; to keep it, pass --env " + name + "=VALUE",
			})
		}
	}
}
