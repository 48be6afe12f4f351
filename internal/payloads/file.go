package payloads

import (
	"path"
	"strings"

	"github.com/orrery-io/orrery/internal/sys/filetree"
)

// Path is a path relative to the agent's file directory, in the encoding of filetree.EncodeName. Both ""
// and "." refer to the directory itself.
type Path string

// Name returns the decoded and cleaned form of a valid path.
func (p Path) Name() string {
	name, _ := filetree.DecodeName(string(p))
	return path.Clean(name)
}

func (p Path) validate(d *decoder) {
	if _, ok := filetree.DecodeName(string(p)); !ok {
		d.reject("/path", `is %.200q, which contains an invalid escape; separate directories with / and write a backslash as \x5c`, p)
	} else if !filetree.IsLocal(p.Name()) {
		d.reject("/path", `is %.200q, which is outside the agent's file directory; use a relative path such as "logs/today.txt"`, p)
	}
}

// FileInfo is the payload of file.info.
type FileInfo struct {
	Path     Path `json:"path"`
	Checksum bool `json:"checksum"`
	Follow   bool `json:"follow"`
}

func (p *FileInfo) validate(d *decoder) { p.Path.validate(d) }

// FileList is the payload of file.list.
type FileList struct {
	Path      Path   `json:"path"`
	Recursive bool   `json:"recursive"`
	Checksum  bool   `json:"checksum"`
	After     string `json:"after"`
}

func (p *FileList) validate(d *decoder) {
	p.Path.validate(d)
	if _, ok := filetree.DecodeName(p.After); !ok {
		d.reject("/after", `is invalid; use the value of "next" from the previous page`)
	}
}

// FileGet is the payload of file.get.
type FileGet struct {
	Path   Path  `json:"path"`
	Offset int64 `json:"offset"`
	Size   Size  `json:"size"`
}

func (p *FileGet) validate(d *decoder) {
	p.Path.validate(d)
	if p.Offset < 0 {
		d.reject("/offset", "must not be negative")
	}
}

// FileDelete is the payload of file.delete.
type FileDelete struct {
	Path      Path `json:"path"`
	Recursive bool `json:"recursive"`
}

func (p *FileDelete) validate(d *decoder) {
	p.Path.validate(d)
	if p.Path.Name() == "." {
		d.reject("/path", "must specify a file")
	}
}

// FilePut is the payload of file.put. It holds a whole file or one part of a file.
type FilePut struct {
	Path Path    `json:"path"`
	Data Content `json:"data"`
	// If Directory is true, file.put creates an empty directory instead of a file.
	Directory bool `json:"directory"`
	// Mode is the permissions of the file or directory in octal, such as "755".
	Mode StringOrNumber `json:"mode"`
	// The remaining fields are for multipart uploads. SHA256 is the checksum of the whole file, and
	// Size is the size of the whole file. They identify which upload this part belongs to.
	// DataSHA256 is the checksum of this part's Data.
	SHA256     string `json:"sha256"`
	Size       *int64 `json:"size"`
	Offset     int64  `json:"offset"`
	DataSHA256 string `json:"data_sha256"`
}

// validate leaves the fields of multipart uploads to the handler, which computes the checksums.
func (p *FilePut) validate(d *decoder) {
	p.Path.validate(d)
	if name := p.Path.Name(); name == "." || filetree.IsPart(name) {
		d.reject("/path", "must specify a file")
	}
	if p.Directory && len(p.Data) > 0 {
		d.reject("", `cannot have data when "directory" is true`)
	}

	if len(p.Mode) > 4 || strings.Trim(string(p.Mode), "01234567") != "" {
		d.reject("/mode", `is %.64q; use octal digits such as "644"`, p.Mode)
	} else if len(p.Mode) == 4 && p.Mode[0] > '1' { // 1 is the sticky bit, 2 is setgid and 4 is setuid
		d.reject("/mode", "is %q, but file.put cannot set the setuid or setgid bit; use %q", p.Mode, p.Mode[1:])
	}

	// Data is required, except for a directory, or for a part of a multipart upload that only asks for the next
	// offset. If an expression computes the deciding field, its value is not known yet, so either may apply.
	mayBePart := p.Size != nil || d.computed["/size"]
	mayBeDirectory := p.Directory || d.computed["/directory"]
	if !mayBeDirectory && !mayBePart && p.Data == nil {
		d.reject("/data", `is required, because file.put replaces the file's content; use "" for an empty file`)
	}
}
