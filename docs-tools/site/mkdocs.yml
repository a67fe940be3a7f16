site_name: Dibs
site_url: !ENV [SITE_URL, 'http://127.0.0.1:8000/']
docs_dir: ../../docs
hooks: [hooks.py]
# There is no `repo_url`, because each page would then call GitHub's API.

validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  custom_dir: theme
  font: false
  logo: assets/icon.svg
  favicon: assets/icon.svg
  features: [navigation.tabs, navigation.prune, navigation.footer, content.code.copy, search.highlight]
  palette:
    - { media: '(prefers-color-scheme: light)', scheme: default, primary: black }
    - { media: '(prefers-color-scheme: dark)', scheme: slate, primary: black }
extra_css: [assets/manual.css]

markdown_extensions:
  - attr_list
  - sane_lists
  - pymdownx.highlight
  - pymdownx.superfences
  - pymdownx.tasklist
  - toc: { permalink: true }

plugins:
  - search:
      # The search matches the start of a word, so 멱등 finds 멱등성. Punctuation must not hide that start.
      separator: '[\s\-,.:;!?=/()\[\]{}"·]+'
      # search-worker.js replaces the stemmer.
      pipeline: [stopWordFilter, stemmer]
      # With the default of 1,000, one common word in a heading beats a text that has all words.
      fields: { title: { boost: 2.0 } }
  - i18n:
      reconfigure_search: false
      languages:
        - { locale: en, name: English, default: true }
        - locale: ko
          name: 한국어
          nav_translations:
            Start: 시작하기
            Integrate: 연동하기
            Run an event: 이벤트 진행하기
            Operate: 서버 운영하기
            Look up: 찾아보기
            Kafka and sagas: Kafka와 사가
            Examples: 예제
            Routes: API(영어)
            Commands: 명령(영어)
            Details: 세부 규칙
            Decisions: 설계 결정(영어)

nav:
  - Start:
      - README.md
      - tutorial.md
      - concepts.md
      - install.md
  - Integrate:
      - first-coupon.md
      - java.md
      - api.md
      - authentication.md
      - event-page.md
      - ledger.md
      - coupon-table.md
      - events.md
      - testing.md
      - Examples:
          - examples/README.md
          - examples/whole-shop/README.md
          - examples/spring-boot/README.md
          - examples/node/README.md
          - examples/go/README.md
          - examples/python/README.md
          - examples/generated-clients/README.md
  - Run an event:
      - console.md
      - recipes.md
      - limits.md
      - partner-codes.md
      - draw.md
      - pace.md
      - checklist.md
      - grants.md
      - quantities.md
      - changes.md
      - brakes.md
  - Operate:
      - production.md
      - database-log.md
      - second-node.md
      - deployment.md
      - deploy/README.md
      - operations.md
      - failure-model.md
      - crowd.md
      - load-balancer.md
      - scale.md
      - backup.md
      - disaster-recovery.md
      - upgrading.md
      - privacy.md
  - Look up:
      - reference/README.md
      - Routes:
          - reference/api.md
          - reference/api-campaigns.md
          - reference/api-claims.md
          - reference/api-coupons.md
          - reference/api-events.md
          - reference/api-sagas.md
          - reference/api-dead-letters.md
          - reference/api-keys.md
          - reference/api-operations.md
          - reference/api-console.md
          - reference/api-types.md
      - Commands:
          - reference/commands.md
          - reference/commands-server.md
          - reference/commands-campaigns.md
          - reference/commands-operations.md
          - reference/commands-kafka.md
      - Details:
          - reference/errors.md
          - reference/http-details.md
          - reference/size-limits.md
          - reference/campaign-rules.md
          - reference/findings.md
          - reference/customer-lists.md
          - reference/browser-client.md
          - reference/ledger.md
          - reference/configuration.md
          - reference/health.md
          - reference/metrics.md
          - reference/failures.md
          - reference/recovery.md
          - reference/personal-data.md
          - reference/compatibility.md
          - reference/older-releases.md
      - benchmarks.md
      - CHANGELOG.md
  # Part 2. The tabs above are part 1, which every shop needs.
  - Kafka and sagas:
      - from-redis-and-kafka.md
      - intake.md
      - saga.md
      - relay.md
      - dead-letters.md
      - reconcile.md
      - cluster.md
      - kafka-compatibility.md
      - kafka-tools.md
      - reference/data-tools.md
  # hooks.py adds the pages of this index to the last section.
  - Decisions:
      - decisions/README.md
