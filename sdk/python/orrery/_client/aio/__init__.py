"""AsyncClient. After changing a file here, run scripts/typegen/generate-types.sh to update Client."""
