# "make site". The script "gather" adds the pages and the navigation.
site_name: Curvine
strict: true
use_directory_urls: false
validation:
  anchors: warn
theme:
  name: material
  font: false # the pages load nothing from other hosts
  features: [navigation.tabs, navigation.footer, search.highlight, content.code.copy]
plugins:
  - search:
      separator: '[\s\-,:=/().]+'
markdown_extensions:
  - pymdownx.highlight
  - pymdownx.superfences
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # as tests/lint/check-links has them
