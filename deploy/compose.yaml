# Servers for a team, and one worker, on one machine:
#   SERVER=name-of-this-machine PASSWORD=… PROJECT=/path/of/the/project docker compose --file deploy/compose.yaml up --detach
# MLflow is at port 5000, Prefect at 4200; neither asks for a password, so only this machine reaches them, unless
# LISTEN is its address in a network that you trust.
# The store is at 8333, and answers only signed requests.
name: crossfade

x-crossfade: &crossfade
  image: crossfade
  build: {context: .., dockerfile: deploy/Dockerfile}
  restart: unless-stopped

x-store: &store
  AWS_ACCESS_KEY_ID: crossfade
  AWS_SECRET_ACCESS_KEY: ${PASSWORD:?choose a password}
  AWS_DEFAULT_REGION: us-east-1
  AWS_ENDPOINT_URL: http://store:8333
  MLFLOW_S3_ENDPOINT_URL: http://store:8333

services:
  database:
    image: postgres:17
    restart: unless-stopped
    environment: {POSTGRES_USER: crossfade, POSTGRES_PASSWORD: "${PASSWORD}", POSTGRES_DB: mlflow}
    configs: [{source: databases, target: /docker-entrypoint-initdb.d/databases.sql}]
    volumes: ["database:/var/lib/postgresql/data"]
    healthcheck: {test: [CMD, pg_isready, --username=crossfade], interval: 5s, retries: 20}

  store:   # an S3 server for MLflow's models and DVC's remote
    image: chrislusf/seaweedfs:4.18
    command: server -dir=/data -s3 -volume.max=10000   # the default of 8 volumes leaves none for a second bucket
    restart: unless-stopped
    environment: *store
    volumes: ["store:/data"]
    networks: {default: {aliases: ["${SERVER:-store}"]}}   # so that the containers find it by the clients' name for it
    ports: ["8333:8333"]

  buckets:
    <<: *crossfade
    restart: on-failure
    depends_on: [store]
    environment: *store
    command:
      - python
      - -c
      - >
        import boto3; s3 = boto3.client('s3'); known = {bucket['Name'] for bucket in s3.list_buckets()['Buckets']};
        [s3.create_bucket(Bucket=name) for name in ('mlflow', 'dvc') if name not in known]

  mlflow:
    <<: *crossfade
    depends_on: {database: {condition: service_healthy}, buckets: {condition: service_completed_successfully}}
    environment:
      <<: *store
      # MLflow sends clients to this address for files, by signed links.
      MLFLOW_S3_ENDPOINT_URL: http://${SERVER:-store}:8333
      MLFLOW_SERVER_ENABLE_JOB_EXECUTION: "false"   # eight idle processes for the traces of language models
      MLFLOW_BACKEND_STORE_URI: postgresql+psycopg2://crossfade:${PASSWORD}@database/mlflow
      MLFLOW_SERVER_ALLOWED_HOSTS: "mlflow:5000,127.0.0.1:5000,localhost:5000,${SERVER:-localhost}:5000,${MLFLOW_HOSTS:-localhost:5000}"
    # The page lists runs only for browsers that opened it at an allowed origin: http:// or https:// and one of the hosts.
    # On a busy machine, a worker may take longer than the default of 5 s to say that it is alive, and would be killed.
    command:
      - sh
      - -c
      - >
        export MLFLOW_SERVER_CORS_ALLOWED_ORIGINS="$$(echo "$$MLFLOW_SERVER_ALLOWED_HOSTS" | sed 's|[^,]*|http://&,https://&|g')";
        exec mlflow server --host 0.0.0.0 --port 5000 --artifacts-destination s3://mlflow
        --uvicorn-opts "--timeout-worker-healthcheck 60"
    ports: ["${LISTEN:-127.0.0.1}:5000:5000"]

  prefect:
    <<: *crossfade
    depends_on: {database: {condition: service_healthy}}
    environment:
      PREFECT_API_DATABASE_CONNECTION_URL: postgresql+asyncpg://crossfade:${PASSWORD}@database/prefect
      PREFECT_UI_API_URL: /api   # where a browser asks: at the address of the page itself
    command: prefect server start --host 0.0.0.0
    ports: ["${LISTEN:-127.0.0.1}:4200:4200"]
    healthcheck:
      test: [CMD, python, -c, "import urllib.request as r; r.urlopen('http://127.0.0.1:4200/api/health')"]
      interval: 5s
      retries: 30

  worker:   # executes the runs of the pool `gpu`
    <<: *crossfade
    image: crossfade:${TORCH:-cuda}
    build: {context: .., dockerfile: deploy/Dockerfile, args: {TORCH: "${TORCH:-cu130}"}}
    gpus: all        # needs the NVIDIA Container Toolkit; on a machine without a GPU, delete this line and set TORCH=cpu
    shm_size: 8gb    # several GPUs exchange gradients through shared memory, of which Docker gives only 64 MB
    depends_on: {prefect: {condition: service_healthy}, mlflow: {condition: service_started}}
    environment:
      <<: *store
      PREFECT_API_URL: http://prefect:4200/api
      MLFLOW_TRACKING_URI: http://mlflow:5000
    volumes: ["${PROJECT:?name the folder of the project}:/project"]
    command: prefect worker start --pool gpu --type process --limit 1

configs:
  databases: {content: "CREATE DATABASE prefect;"}

volumes:
  database:
  store:
