# A Ray cluster on Kubernetes, for the operator KubeRay: kubectl apply --filename deploy/raycluster.yaml
# Then, in the head's container: crossfade run --on ray
# All pods mount the project from the volume claim `crossfade`, which several nodes must be able to write (ReadWriteMany).
apiVersion: ray.io/v1
kind: RayCluster
metadata:
  name: crossfade
spec:
  rayVersion: 2.61.0           # of constraints.txt
  authOptions: {mode: token}   # KubeRay 1.5.1 makes one and gives it to all pods; Ray starts no cluster without
  enableInTreeAutoscaling: true
  headGroupSpec:
    rayStartParams: {num-cpus: "0"}   # the head runs the flow alone, no stages
    template:
      spec:
        containers:
          - name: ray-head
            image: crossfade:cuda
            resources: {limits: {cpu: "2", memory: 8Gi}, requests: {cpu: "2", memory: 8Gi}}
            volumeMounts: [{name: project, mountPath: /project}]
        volumes: [{name: project, persistentVolumeClaim: {claimName: crossfade}}]
  workerGroupSpecs:
    - groupName: gpu
      minReplicas: 0
      replicas: 0
      maxReplicas: 8
      rayStartParams: {}
      template:
        spec:
          terminationGracePeriodSeconds: 120   # seconds in which trainings save their state
          containers:
            - name: ray-worker
              image: crossfade:cuda
              resources:
                limits: {cpu: "8", memory: 32Gi, nvidia.com/gpu: "1"}
                requests: {cpu: "8", memory: 32Gi, nvidia.com/gpu: "1"}
              volumeMounts:
                - {name: project, mountPath: /project}
                - {name: memory, mountPath: /dev/shm}   # Ray's objects and the gradients of several GPUs pass through it
          volumes:
            - {name: project, persistentVolumeClaim: {claimName: crossfade}}
            - {name: memory, emptyDir: {medium: Memory, sizeLimit: 8Gi}}
