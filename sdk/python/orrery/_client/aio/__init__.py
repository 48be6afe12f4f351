"""AsyncClient. After changing a file here, run scripts/generate-types.sh to update Client."""
