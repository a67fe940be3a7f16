# Publishes the version of a tag such as v0.4.0. HACKING.md has the steps before it.
name: release

on:
  push:
    tags: ['v*']

permissions:
  contents: read

defaults:
  run:
    # Sets pipefail.
    shell: bash

jobs:
  check:
    uses: ./.github/workflows/check.yml

  build:
    strategy:
      matrix:
        include:
          - { runner: ubuntu-24.04, architecture: amd64 }
          - { runner: ubuntu-24.04-arm, architecture: arm64 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    env:
      ARCHITECTURE: ${{ matrix.architecture }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Compare the tag with the version
        run: deploy/release-notes "$GITHUB_REF_NAME"
      # A program needs the glibc of the system that has built it, so this is the oldest supported Debian.
      - name: Build the packages
        run: >-
          docker run --rm --volume "$PWD:/src" --workdir /src --env RUSTUP_TOOLCHAIN=1.100.1
          rust:1.100.1-bookworm cargo xtask package
      - name: Install and use the packages
        run: |
          target/release/dibs demo
          sudo env "PATH=$PATH" "BUILT=$PWD/target/package" deploy/package-check | tee package-check.log
          grep -q ' 0 failed, 0 skipped$' package-check.log
      - name: Build and use the image
        run: |
          docker build --file deploy/Dockerfile --tag "dibs:$ARCHITECTURE" \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" .
          docker run --detach --name dibs --env "DIBS_ADMIN_KEY=$(openssl rand -hex 16)" "dibs:$ARCHITECTURE"
          timeout 60 sh -c 'until docker exec dibs dibs campaign list; do sleep 1; done'
          docker exec dibs dibs campaign create trial --stock 100
          docker exec dibs dibs rush --campaign trial --users 1000
          docker save --output image.tar "dibs:$ARCHITECTURE"
      - uses: actions/upload-artifact@v7
        with:
          name: ${{ matrix.architecture }}
          if-no-files-found: error
          path: |
            target/package
            image.tar

  # This runner has no program dibs, so the test starter uses the image.
  sample:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    services:
      postgres:
        image: postgres:17-alpine
        env:
          POSTGRES_USER: dibs
          POSTGRES_PASSWORD: sample
        ports: ['5432:5432']
        options: --health-cmd "pg_isready --host 127.0.0.1" --health-interval 2s --health-retries 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: amd64
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - name: Install Maven
        run: .ci/install-maven "$RUNNER_TEMP" >>"$GITHUB_PATH"
      - name: Test the Java sample against the image
        run: |
          docker load --input image.tar
          mvn --batch-mode --file clients/java install -Dmaven.test.skip -Ddibs.image=dibs:amd64
          mvn --batch-mode --file clients/java/sample test -Dtest=CouponTest,TableTest \
            -Dspring.datasource.url=jdbc:postgresql://127.0.0.1:5432/dibs \
            -Dspring.datasource.username=dibs -Dspring.datasource.password=sample

  publish:
    needs: [check, build, sample]
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          path: built
      - name: Publish the image
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          for architecture in amd64 arm64; do
            docker load --input "built/$architecture/image.tar"
            docker tag "dibs:$architecture" "$image-$architecture"
            docker push "$image-$architecture"
          done
          docker buildx imagetools create --tag "$image" "$image-amd64" "$image-arm64"
          # A pre-release has a hyphen, as in v0.5.0-rc.1.
          if [[ $GITHUB_REF_NAME != *-* ]]; then
            docker buildx imagetools create --tag "${image%:*}:latest" "$image"
          fi
          { deploy/release-notes "$GITHUB_REF_NAME"; echo; echo "Image: $image"; } >notes.md
      # Writes the settings with which Maven logs in to the server `github`.
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - name: Install Maven
        run: .ci/install-maven "$RUNNER_TEMP" >>"$GITHUB_PATH"
      - name: Name this repository in the POMs
        run: clients/java/set-publisher io.dibs "$GITHUB_REPOSITORY"
      - name: Publish the Java library
        env:
          GITHUB_TOKEN: ${{ github.token }}
        run: >-
          mvn --batch-mode --file clients/java deploy -Dmaven.test.skip
          "-Ddibs.image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}"
          "-DaltDeploymentRepository=github::https://maven.pkg.github.com/${GITHUB_REPOSITORY,,}"
      - name: Publish the packages
        run: |
          mkdir files
          cp built/*/target/package/*.{deb,tar.gz} built/amd64/target/package/*.tgz clients/java/*/target/dibs-*.jar files/
          (cd files && sha256sum dibs* >SHA256SUMS)
          flags=(--verify-tag --title "Dibs ${GITHUB_REF_NAME#v}" --notes-file notes.md)
          if [[ $GITHUB_REF_NAME == *-* ]]; then flags+=(--prerelease); fi
          gh release create "$GITHUB_REF_NAME" "${flags[@]}" files/*

  # Maven Central never replaces a version, so this follows the finished release.
  maven-central:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
          server-id: central
          server-username: MAVEN_CENTRAL_USERNAME
          server-password: MAVEN_CENTRAL_PASSWORD
      - name: Install Maven
        run: .ci/install-maven "$RUNNER_TEMP" >>"$GITHUB_PATH"
      - name: Publish the Java library, if the credentials are set
        env:
          MAVEN_GROUP: ${{ vars.MAVEN_GROUP }}
          MAVEN_CENTRAL_USERNAME: ${{ secrets.MAVEN_CENTRAL_USERNAME }}
          MAVEN_CENTRAL_PASSWORD: ${{ secrets.MAVEN_CENTRAL_PASSWORD }}
          MAVEN_GPG_KEY: ${{ secrets.MAVEN_GPG_KEY }}
          MAVEN_GPG_PASSPHRASE: ${{ secrets.MAVEN_GPG_PASSPHRASE }}
        run: |
          if [[ -z $MAVEN_CENTRAL_USERNAME$MAVEN_CENTRAL_PASSWORD ]]; then
            echo "::notice::Maven Central is skipped, because its credentials are not set. See HACKING.md."
            exit
          fi
          clients/java/set-publisher "${MAVEN_GROUP:-io.github.${GITHUB_REPOSITORY_OWNER,,}}" "$GITHUB_REPOSITORY"
          mvn --batch-mode --file clients/java -Pcentral deploy -Dmaven.test.skip \
            "-Ddibs.image=ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}"

  # Adds its archive to the finished release, so it cannot block it.
  macos:
    needs: publish
    runs-on: macos-15
    timeout-minutes: 60
    continue-on-error: true
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - name: Install the compiler of rust-toolchain.toml
        run: rustup toolchain install
      - name: Build and use the program
        run: cargo run --release --locked -- demo
      - name: Publish the archive
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          name=dibs-${GITHUB_REF_NAME#v}-aarch64-macos
          mkdir "$name"
          cp target/release/dibs LICENSE deploy/THIRD-PARTY-NOTICES.txt "$name/"
          tar -czf "$name.tar.gz" "$name"
          shasum -a 256 "$name.tar.gz" >"$name.sha256"
          gh release upload "$GITHUB_REF_NAME" --clobber "$name.tar.gz" "$name.sha256"

  npm:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      id-token: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: amd64
      # Trusted publishing needs npm 11.5.1, and a package that names this repository.
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - name: Publish the browser client
        run: |
          tar -xzf target/package/dibs-client-*.tgz
          cd package
          npm pkg set repository.type=git "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
          if [[ $GITHUB_REF_NAME == *-* ]]; then tag=next; else tag=latest; fi
          npm publish --access public --tag "$tag"
