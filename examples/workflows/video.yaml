# Copies and encodes each video in a list. If a step fails for one video, compensation deletes that
# video's copy. The copies of the other videos are kept.
workflow: video
input:
  files: {type: array, items: {type: string}}
on_failure: compensate
steps:
  - id: videos
    foreach: "${{ input.files }}"
    limit: 2
    tolerate: 50%
    steps:
      - {id: store, job: file.copy, with: {file: "${{ item }}"}, compensate: {job: file.delete, with: {path: "${{ item }}"}}}
      - id: encode
        parallel:
          large: [{job: encode, with: {file: "${{ item }}", height: 1080}, requires: "gpu"}]
          small: [{job: encode, with: {file: "${{ item }}", height: 360}}]
      - {id: entry, set: {file: "${{ item }}", place: "${{ index }}"}}
