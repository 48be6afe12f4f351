// Sends a file and reports its progress, which fetch cannot do.

/**
 * Sends a request whose body is a file. Like fetch, it rejects only if there is no response.
 * @param {string} url
 * @param {{method: string, headers: Record<string, string>, file: File}} request
 * @param {(fraction: number) => void} [onProgress]
 * @returns {Promise<Response>}
 */
export function uploadFile(url, { method, headers, file }, onProgress) {
  const xhr = new XMLHttpRequest();
  xhr.open(method, url);
  for (const [name, value] of Object.entries(headers)) xhr.setRequestHeader(name, value);
  xhr.upload.onprogress = ({ loaded, total }) => onProgress?.(total ? loaded / total : 1);

  return new Promise((resolve, reject) => {
    xhr.onloadend = () => {
      if (!xhr.status) return reject(new Error("The upload was interrupted."));
      const lines = xhr.getAllResponseHeaders().matchAll(/^(.+?): (.*)$/gm);
      const received = new Headers();
      for (const [, name = "", value = ""] of lines) received.append(name, value);
      resolve(new Response(xhr.responseText || null, { status: xhr.status, headers: received }));
    };
    xhr.send(file);
  });
}
