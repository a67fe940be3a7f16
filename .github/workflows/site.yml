# Publishes the manual. In the repository's settings, the source of Pages must be "GitHub Actions".
name: site

on:
  push:
    branches: [main]
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: site

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: read
      pages: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/configure-pages@v6
        id: pages
      - name: Build the site
        env:
          SITE_URL: ${{ steps.pages.outputs.base_url }}/
          REPOSITORY_FILES: ${{ github.server_url }}/${{ github.repository }}/blob/${{ github.sha }}
        run: docs-tools/site/run build
      - uses: actions/upload-pages-artifact@v5
        with:
          path: target/site/html

  publish:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      pages: write
      id-token: write
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    steps:
      - uses: actions/deploy-pages@v5
        id: deployment
