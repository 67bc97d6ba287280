# A tag such as v0.5.0 publishes the packages, the image and the site, but only after all three are
# built and tried. The jobs that may publish run none of the project's code.
#
# Only the highest final version moves the image's `latest` and the site. Both jobs look that version
# up themselves, so that repeating a job of an old release cannot move them back.
#
# CONTRIBUTING.md says what the repository's owner sets up first.
name: Release

on:
  push:
    tags: ["v[0-9]*"]

permissions:
  contents: read

# One group for each tag: in a shared group, a new tag would cancel a release that is still waiting.
concurrency: release-${{ github.ref_name }}

defaults:
  run:
    shell: bash # with pipefail

jobs:
  ci:
    uses: ./.github/workflows/ci.yml # zizmor: ignore[self-repository] actionlint refuses "$/"

  long:
    uses: ./.github/workflows/long.yml # zizmor: ignore[self-repository] as above

  packages:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
        with:
          python-version: "3.14"
      - name: Compare the tag with the version
        run: grep --fixed-strings --line-regexp "__version__ = \"${GITHUB_REF_NAME#v}\"" __init__.py
      - name: Make the links of the README absolute, for PyPI
        run: |
          repository=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY
          sed --in-place --regexp-extended \
            --expression "s,(!\[[^]]*\])\(([^):]+)\),\1($repository/raw/$GITHUB_REF_NAME/\2),g" \
            --expression "s,\]\(([^):#][^):]*)\),]($repository/blob/$GITHUB_REF_NAME/\1),g" \
            README.md
      - run: make dist
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: packages
          path: dist
          if-no-files-found: error

  image:
    strategy:
      matrix:
        include:
          - { os: ubuntu-24.04, architecture: amd64 }
          - { os: ubuntu-24.04-arm, architecture: arm64 }
    runs-on: ${{ matrix.os }}
    timeout-minutes: 20
    env:
      IMAGE: minikafka:${{ matrix.architecture }}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - run: |
          docker build --file Containerfile --tag "$IMAGE" \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" .
      - name: Write and read a record
        run: |
          docker run --detach --name broker "$IMAGE"
          trap 'docker logs broker' EXIT
          # This command waits for the broker.
          docker exec broker kafka-topics.sh --bootstrap-server localhost:9092 --create --topic orders
          docker exec broker /etc/kafka/docker/healthy
          echo apples | docker exec --interactive broker minikafka produce orders
          docker exec broker minikafka consume orders --exit-at-end | grep --line-regexp apples
          docker stop broker
          test "$(docker wait broker)" = 0
      - run: docker save --output image.tar "$IMAGE"
      - uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: image-${{ matrix.architecture }}
          path: image.tar

  site:
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: actions/setup-python@a309ff8b426b58ec0e2a45f0f869d46889d02405 # v6.2.0
        with:
          python-version: "3.14"
      - uses: actions/setup-node@8fccf151e3ba8038c300f83b40c8fd1e94f9c5ce # v7.2.0
        with:
          node-version: "26"
          package-manager-cache: false
      - run: make docs
      - uses: actions/upload-pages-artifact@fc324d3547104276b827a68afc52ff2a11cc49c9 # v5.0.0
        with:
          path: build/site
          retention-days: 7 # a job that publishes may be repeated

  publish-packages:
    needs: [ci, long, packages, image, site]
    runs-on: ubuntu-24.04
    environment: pypi
    permissions:
      id-token: write # PyPI's trusted publishing
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          name: packages
          path: dist
      - uses: pypa/gh-action-pypi-publish@dc37677b2e1c63e2034f94d8a5b11f265b73ba33 # v1.14.2

  publish-image:
    needs: [ci, long, packages, image, site]
    runs-on: ubuntu-24.04
    permissions:
      contents: read # the tags
      packages: write # GitHub's container registry
    steps:
      - uses: actions/download-artifact@3e5f45b2cfb9172054b4087a40e8e0b5a5461e7c # v8.0.1
        with:
          pattern: image-*
      - run: docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
        env:
          TOKEN: ${{ github.token }}
      - name: Push one image for both architectures
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,} version=${GITHUB_REF_NAME#v}
          for architecture in amd64 arm64; do
            docker load --input "image-$architecture/image.tar"
            docker tag "minikafka:$architecture" "$image:$version-$architecture"
            docker push "$image:$version-$architecture"
          done
          docker buildx imagetools create --tag "$image:$version" "$image:$version-amd64" "$image:$version-arm64"
      - &highest
        id: highest
        name: Find the tag of the highest final version
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          gh api --paginate "repos/$GITHUB_REPOSITORY/tags" --jq '.[].name' \
            | sed --quiet --regexp-extended 's/^v[0-9]+(\.[0-9]+)*$/tag=&/p' \
            | sort --version-sort | tail --lines 1 >> "$GITHUB_OUTPUT"
      - name: Make it the latest image
        if: steps.highest.outputs.tag == github.ref_name
        run: |
          image=ghcr.io/${GITHUB_REPOSITORY,,}
          # testcontainers needs the tag 8.0.0: see the Containerfile.
          docker buildx imagetools create --tag "$image:latest" --tag "$image:8.0.0" "$image:${GITHUB_REF_NAME#v}"

  publish-site:
    needs: [ci, long, packages, image, site]
    runs-on: ubuntu-24.04
    environment:
      name: github-pages
      url: ${{ steps.pages.outputs.page_url }}
    permissions:
      contents: read # the tags
      pages: write # the deployment
      id-token: write # proves which workflow has built the site
    steps:
      - *highest
      - id: pages
        if: steps.highest.outputs.tag == github.ref_name
        uses: actions/deploy-pages@cd2ce8fcbc39b97be8ca5fce6e763baed58fa128 # v5.0.0
