package model

// ImportedFrom is the metadata key under which an imported job records the ID of its original.
// Any submitter can set it, so it must not confer a permission.
const ImportedFrom = "imported_from"
