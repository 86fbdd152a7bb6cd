# `make docs` builds the manual into site/. The navigation is that of docs/README.md.
site_name: nornir-etcd
site_description: Nornir runbooks that deploy, verify, upgrade and operate etcd
strict: true
use_directory_urls: false  # a browser does not open the index.html of a folder on disk
exclude_docs: |
  *.py
  __pycache__/

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

hooks:
  - docs/site/navigation.py
  - docs/site/repository.py
  - docs/site/github.py
  - docs/site/offline.py

theme:
  name: material
  font: false  # they would come from Google
  icon:
    logo: material/database-check
  features:
    - content.code.copy
    - navigation.footer
    - navigation.tabs
    - navigation.tabs.sticky
    - search.highlight
    - toc.integrate
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      primary: blue grey
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      primary: blue grey

extra_css:
  - site/style.css

plugins:
  - search:
      # Names such as etcd_backup_store and member.db.size stay one word.
      separator: '[\s\-,:;=\[\]()"/]+|\.(?=\s|$)|&[lg]t;'

markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - sane_lists
  - toc:
      permalink: true
      toc_depth: 3
