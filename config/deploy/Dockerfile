# From the repository root: docker build -f config/deploy/Dockerfile -t flotilla:0.10.0 .
# The image is Debian's, because LevelDB has no prebuilt binary for Alpine on ARM.
FROM node:26-slim AS build
WORKDIR /source
COPY . .
# Unpack the npm package, then install its dependencies at the locked versions. Native modules come prebuilt.
# The AWS SDK is an optional peer of the package, and a dependency of the image.
# npm also installs TypeScript, as an optional peer of Valibot, although no node loads it.
RUN npm ci \
 && tar -xzf "$(npm pack --silent)" \
 && cp package-lock.json package/ \
 && node config/deploy/add-aws-sdk.js package \
 && npm ci --prefix package --omit=dev --ignore-scripts \
 && rm -rf package/node_modules/typescript package/node_modules/.bin/tsc package/node_modules/.bin/tsserver

FROM node:26-slim
COPY --from=build /source/package /opt/flotilla
RUN ln -s /opt/flotilla/src/flotilla.js /usr/local/bin/flotilla \
 && install -d -o node -g node -m 0700 /var/lib/flotilla
# The image's "node" user. Kubernetes needs the number to verify runAsNonRoot.
USER 1000:1000
ENV FLOTILLA_DATA_DIR=/var/lib/flotilla/data
VOLUME /var/lib/flotilla
EXPOSE 7001 7101
ENTRYPOINT ["flotilla"]
CMD ["start"]
